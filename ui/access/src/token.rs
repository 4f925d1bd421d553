//! Signs and verifies tokens.

use std::sync::Arc;

use jiff::Timestamp;
use pasetors::keys::{AsymmetricPublicKey, AsymmetricSecretKey, SymmetricKey};
use pasetors::token::{Public, UntrustedToken};
use pasetors::version4::{PublicToken, V4};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::delegation::{SEPARATOR, read_proof, read_session};
use crate::{Delegation, Role, SignedRequest, TokenClaims};
use crate::{ID_TOKEN_START, IdTokenVerifier, Member};

/// Maximum length of a token in bytes. Longer ones are refused without decoding them.
pub const MAX_TOKEN_BYTES: usize = 16_000;

/// Which key has signed a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Issuer {
    /// The operator key of the mesh with this label.
    Operator {
        /// The public label of the mesh, which is derived from its secret.
        mesh: [u8; 16],
    },
    /// The key of the host with this peer ID.
    Host(String),
    /// The key of a [`Delegation`].
    Delegate,
}

impl Issuer {
    /// The name of the issuer. It is part of each token, unencrypted, and the signature covers it.
    fn footer(&self) -> String {
        match self {
            Self::Operator { mesh } => format!("mesh:{}", data_encoding::HEXLOWER.encode(mesh)),
            Self::Host(peer) => format!("host:{peer}"),
            Self::Delegate => "delegate".to_owned(),
        }
    }
}

/// A private key that signs tokens.
#[derive(Debug)]
pub struct TokenKey {
    secret: AsymmetricSecretKey<V4>,
    public: [u8; 32],
    issuer: Issuer,
}

/// A token whose signature is valid, and its issuer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifiedToken {
    /// The content of the token.
    pub claims: TokenClaims,
    /// Who has signed it.
    pub authority: Authority,
    /// How the caller has shown the claims.
    pub form: TokenForm,
}

/// The signer of a valid token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Authority {
    /// The key of this host. No other host accepts the token.
    Host,
    /// The operator key.
    Operator,
    /// The identity provider.
    Provider,
}

/// The kinds of valid tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenForm {
    /// The issuer has signed the claims as they are.
    Direct,
    /// A bearer token for several hosts. Its role was reduced to `view`.
    Reduced,
    /// A proof of a delegated key.
    DelegatedProof,
    /// A session on this host. The host signs requests to other hosts with its key.
    Session(Delegation),
}

/// Why a token is refused. Each text says what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The text is not a token, or its signature is wrong.
    #[error("the token is invalid: it was changed or copied incompletely; run `scope login` for a new one")]
    Invalid,
    /// The signature is right, but the token has a field or a role that this version does not know.
    #[error(
        "this token has a restriction that this version of scope does not know; upgrade this host, or create a token without it"
    )]
    UnknownRestriction,
    /// The token comes from a host that is not this one.
    #[error(
        "this token is valid only on the host that created it, and until its key is replaced; run `sudo scope login` on this host for a new one"
    )]
    OtherHost,
    /// The token comes from another mesh, or this host has no operator key.
    #[error(
        "this token was signed with the operator key of another mesh, or with a replaced key; use the current key of this mesh"
    )]
    OtherMesh,
    /// The token names other hosts.
    #[error("this token is not valid for this host, only for {0}; run `scope login` for a new one")]
    NotThisHost(String),
    /// The time of the token has ended.
    #[error("the token expired at {0}; run `scope login` for a new one")]
    Expired(Timestamp),
    /// A revocation of all tokens is newer than the clock of this host.
    #[error("the clock of the machine with the operator key is ahead of the clock of this host; correct one of them")]
    FromFuture,
    /// The token is bound to another request.
    #[error("this token is valid for another request only; sign each request")]
    OtherRequest,
    /// The ID token has expired.
    #[error("your sign-in has expired; sign in again")]
    SignInEnded,
    /// The ID token has another issuer or audience, or this host has no provider.
    #[error(
        "this host does not accept this sign-in; start it with the same --oidc-issuer and --oidc-client-id as the host of the page"
    )]
    OtherProvider,
    /// This host has never reached the provider.
    #[error(
        "this host cannot reach the identity provider, so it cannot check a sign-in; see its log, or use `sudo scope login`"
    )]
    NoProviderKeys,
    /// The ID token is valid, but nothing in it gives this person a role. With its [missing claims](crate::IdToken::missing_claims).
    #[error(
        "the account {0} has no role on this host; --oidc-role must name one of its groups or its verified e-mail address{1}"
    )]
    NoRole(String, &'static str),
    /// The ID token is too long.
    #[error("the ID token is too long; let the identity provider list only the groups that scope needs")]
    TooManyGroups,
    /// This host uses a service, and has no operator key.
    #[error(
        "the target host was started without --operator, so nobody can control it through the service; restart it with \
         `--operator operator.pub`"
    )]
    NoOperator,
    /// This host uses a service, and another key has signed the token.
    #[error(
        "the target host has another operator key; run `scope open` with the key whose public half the host got with --operator"
    )]
    OtherOperator,
    /// This host uses a service, and the caller has not signed this request with the operator key.
    #[error(
        "the target host accepts only requests that the operator key has signed; run `scope open` with the service token and --key"
    )]
    NotSigned,
}

impl TokenKey {
    /// The key pair that belongs to the 32 random bytes in `seed` (RFC 8032, section 5.1.5).
    #[must_use]
    pub fn new(seed: &[u8; 32], issuer: Issuer) -> Self {
        let public = public_key(seed);
        let secret = AsymmetricSecretKey::from(&[*seed, public].concat()).expect("the public half belongs to the seed");
        Self { secret, public, issuer }
    }

    /// The public half of the key.
    #[must_use]
    pub fn public(&self) -> [u8; 32] {
        self.public
    }

    /// The key that encrypts the sessions of this issuer.
    pub(crate) fn sealing_key(&self) -> SymmetricKey<V4> {
        let hash = Sha256::new().chain_update("scope session 1").chain_update(self.secret.as_bytes());
        SymmetricKey::from(&hash.chain_update(self.issuer.footer()).finalize()).expect("the hash has 32 bytes")
    }

    /// The token with these claims.
    #[must_use]
    pub fn sign(&self, login: &TokenClaims) -> String {
        let message = serde_json::to_vec(login).expect("plain data");
        let footer = self.issuer.footer();
        PublicToken::sign(&self.secret, &message, Some(footer.as_bytes()), None).expect("the message is not empty")
    }
}

/// The public key for a seed.
fn public_key(seed: &[u8; 32]) -> [u8; 32] {
    let pair = ed25519_compact::KeyPair::from_seed(ed25519_compact::Seed::new(*seed));
    *pair.pk
}

/// The footer of an issuer's tokens, and its public key.
fn named_key(issuer: &Issuer, public: &[u8; 32]) -> Result<(String, AsymmetricPublicKey<V4>), TokenError> {
    Ok((issuer.footer(), AsymmetricPublicKey::from(public).map_err(|_| TokenError::Invalid)?))
}

/// Verifies tokens on one host.
#[derive(Debug)]
pub struct TokenVerifier {
    /// The footer and the public half of each operator key. A host has two during a rotation.
    operators: Vec<(String, AsymmetricPublicKey<V4>)>,
    /// The footer of the tokens that this host has signed, and the public key of this host. `None` behind a service.
    host: Option<(String, AsymmetricPublicKey<V4>)>,
    /// Decrypts the sessions of this host. `None` behind a service.
    sealing_key: Option<SymmetricKey<V4>>,
    /// The peer ID and the names of this host.
    own_names: Vec<String>,
    provider: Option<Arc<IdTokenVerifier>>,
    roles: Vec<(Role, Member)>,
}

impl TokenVerifier {
    /// Accepts tokens of the host's own key, and of the operator keys, each with its label. `own_names` are the peer ID and the names of
    /// this host.
    ///
    /// # Errors
    /// [`TokenError::Invalid`] if an operator key is not a public key.
    pub fn new(
        host: &TokenKey,
        operators: impl IntoIterator<Item = ([u8; 16], [u8; 32])>,
        own_names: Vec<String>,
    ) -> Result<Self, TokenError> {
        let operators = operators.into_iter().map(|(mesh, public)| named_key(&Issuer::Operator { mesh }, &public));
        Ok(Self {
            operators: operators.collect::<Result<_, _>>()?,
            host: Some(named_key(&host.issuer, &host.public)?),
            sealing_key: Some(host.sealing_key()),
            own_names,
            provider: None,
            roles: Vec::new(),
        })
    }

    /// For a host that others reach only through a service. It accepts only tokens that the operator key has signed for a single
    /// request. The service can invent hosts, so it may learn any token that a client sends to a host. It cannot use such a token
    /// here. `peer` is the peer ID of this host.
    ///
    /// # Errors
    /// [`TokenError::Invalid`] if `operator` is not a public key.
    pub fn behind_service(mesh: [u8; 16], operator: Option<[u8; 32]>, peer: String) -> Result<Self, TokenError> {
        let operator = operator.map(|public| named_key(&Issuer::Operator { mesh }, &public)).transpose()?;
        Ok(Self {
            operators: Vec::from_iter(operator),
            host: None,
            sealing_key: None,
            own_names: vec![peer],
            provider: None,
            roles: Vec::new(),
        })
    }

    /// Also accepts the ID tokens of a provider. A person gets the highest role of all members that include them.
    #[must_use]
    pub fn with_provider(self, provider: Arc<IdTokenVerifier>, roles: Vec<(Role, Member)>) -> Self {
        Self { provider: Some(provider), roles, ..self }
    }

    /// Whether this host accepts an operator key.
    #[must_use]
    pub fn has_operator(&self) -> bool {
        !self.operators.is_empty()
    }

    /// Whether it was created with [`Self::behind_service`].
    #[must_use]
    pub fn is_behind_service(&self) -> bool {
        self.host.is_none()
    }

    /// Why this host will refuse the actions of a caller that says it has this public operator key. Only a host
    /// [behind a service](TokenVerifier::behind_service) can tell this in advance.
    #[must_use]
    pub fn refusal_of_operator(&self, public: Option<&[u8]>) -> Option<TokenError> {
        match (&self.host, self.operators.first(), public) {
            (Some(_), ..) => None,
            (None, None, _) => Some(TokenError::NoOperator),
            (None, Some(_), None) => Some(TokenError::NotSigned),
            (None, Some((_, key)), Some(public)) => (key.as_bytes() != public).then_some(TokenError::OtherOperator),
        }
    }

    /// The claims in a token.
    ///
    /// # Errors
    /// [`TokenError`] if this host does not accept the token at the time `now`.
    pub fn verify(&self, token: &str, now: Timestamp) -> Result<VerifiedToken, TokenError> {
        self.verify_for(&self.own_names, token, now)
    }

    /// Like [`TokenVerifier::verify`], for a token in a request to another host. `names` are the peer ID and the names of that host.
    ///
    /// # Errors
    /// [`TokenError`] if this host cannot verify the token, or if the token names other hosts.
    pub fn verify_for(
        &self,
        names: &[impl AsRef<str>],
        token: &str,
        now: Timestamp,
    ) -> Result<VerifiedToken, TokenError> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(TokenError::Invalid);
        }
        let (signed, evidence) =
            token.split_once(SEPARATOR).map_or((token, None), |(signed, rest)| (signed, Some(rest)));
        let mut verified = if signed.starts_with(ID_TOKEN_START) {
            self.verify_id_token(signed, now)?
        } else {
            self.verify_signature(signed)?
        };
        let claims = &mut verified.claims;
        match (&claims.delegate, evidence, &self.sealing_key) {
            (None, None, _) => {}
            (Some(delegate), Some(evidence), Some(sealing_key)) => match read_proof(evidence, delegate) {
                Some(proof) if is_only_for(&proof, names) => {
                    (claims.role, claims.request) = (claims.role.min(proof.role), proof.request);
                    verified.form = TokenForm::DelegatedProof;
                }
                Some(_) => return Err(TokenError::OtherRequest),
                None => verified.form = TokenForm::Session(read_session(signed, evidence, delegate, sealing_key)?),
            },
            _ => return Err(TokenError::Invalid),
        }
        if claims.expires <= now {
            return Err(TokenError::Expired(claims.expires));
        }
        if !claims.is_for(names) {
            return Err(TokenError::NotThisHost(claims.hosts.join(", ")));
        }
        if !is_only_for(claims, names) {
            verified.reduce_if_bearer();
        }
        Ok(verified)
    }

    fn verify_id_token(&self, token: &str, now: Timestamp) -> Result<VerifiedToken, TokenError> {
        let provider = self.provider.as_ref().ok_or(TokenError::OtherProvider)?;
        let token = provider.verify(token)?;
        if token.expires <= now {
            return Err(TokenError::SignInEnded);
        }
        let role = self.roles.iter().filter(|(_, member)| member.includes(&token)).map(|(role, _)| *role).max();
        let claims = TokenClaims::new(
            token.id,
            role.ok_or_else(|| TokenError::NoRole(token.person.clone(), token.missing_claims()))?,
            token.expires,
        );
        let claims = TokenClaims { person: Some(token.person), delegate: Some(token.delegate), ..claims };
        Ok(VerifiedToken { claims, authority: Authority::Provider, form: TokenForm::Direct })
    }

    fn verify_signature(&self, token: &str) -> Result<VerifiedToken, TokenError> {
        let token = UntrustedToken::<Public, V4>::try_from(token).map_err(|_| TokenError::Invalid)?;
        let issuer = str::from_utf8(token.untrusted_footer()).map_err(|_| TokenError::Invalid)?;
        let by_operator = self.operators.iter().find(|(name, _)| name == issuer);
        let (_, key) = match (by_operator, &self.host) {
            (Some(operator), _) => operator,
            (None, None) if self.operators.is_empty() => return Err(TokenError::NoOperator),
            (None, None) => return Err(TokenError::NotSigned),
            (None, Some(host)) if issuer == host.0 => host,
            (None, Some(_)) if issuer.starts_with("mesh:") => return Err(TokenError::OtherMesh),
            (None, Some(_)) if issuer.starts_with("host:") => return Err(TokenError::OtherHost),
            (None, Some(_)) => return Err(TokenError::Invalid),
        };
        // Behind a service, all operator keys of a tenant have the same footer.
        let is_behind_service = self.is_behind_service();
        let wrong_signature = if is_behind_service { TokenError::OtherOperator } else { TokenError::Invalid };
        let trusted = PublicToken::verify(key, &token, None, None).map_err(|_| wrong_signature)?;
        let login: TokenClaims = serde_json::from_str(trusted.payload()).map_err(|_| TokenError::UnknownRestriction)?;
        if is_behind_service && (login.request.is_none() || login.hosts.is_empty()) {
            return Err(TokenError::NotSigned);
        }
        if login.operator.as_ref().is_some_and(|needed| self.operators.iter().all(|(name, _)| name != needed)) {
            return Err(TokenError::OtherMesh);
        }
        let authority = if by_operator.is_some() { Authority::Operator } else { Authority::Host };
        Ok(VerifiedToken { claims: login, authority, form: TokenForm::Direct })
    }
}

/// Whether a token names nothing but one of `names`. A name without its domain does not count, because it can mean several hosts.
fn is_only_for(claims: &TokenClaims, names: &[impl AsRef<str>]) -> bool {
    matches!(&claims.hosts[..], [host] if names.iter().any(|name| name.as_ref().eq_ignore_ascii_case(host)))
}

impl VerifiedToken {
    /// The claims of a copy with the role `view`, which this host can sign. It has the same ID, so it is revoked with the original.
    /// It does not name the person, because everybody with the link can read it. `text` is the verified token.
    /// `None` for a proof, which is valid for only one request.
    #[must_use]
    pub fn read_only(&self, text: &str) -> Option<TokenClaims> {
        let TokenClaims { id, expires, mut operator, request: None, .. } = self.claims.clone() else {
            return None;
        };
        if self.authority == Authority::Operator {
            let signed = UntrustedToken::<Public, V4>::try_from(text.split(SEPARATOR).next()?).ok()?;
            operator = Some(String::from_utf8_lossy(signed.untrusted_footer()).into_owned());
        }
        Some(TokenClaims { operator, is_copy: true, ..TokenClaims::new(id, Role::View, expires) })
    }

    /// For a token that names several hosts: reduces its role to `view` if one of them could use it on the others.
    pub fn reduce_if_bearer(&mut self) {
        let is_bearer =
            self.authority == Authority::Operator && self.form == TokenForm::Direct && self.claims.request.is_none();
        if is_bearer && self.claims.role > Role::View {
            (self.claims.role, self.form) = (Role::View, TokenForm::Reduced);
        }
    }

    /// Checks that the token can be used for this request. The caller must also check that the nonce in the result, if there is one,
    /// is used for the first time.
    ///
    /// # Errors
    /// [`TokenError::OtherRequest`] if the token is bound to another request.
    pub fn nonce_for(&self, method: &str, path_and_query: &str) -> Result<Option<&str>, TokenError> {
        let Some(signed) = &self.claims.request else { return Ok(None) };
        if *signed != SignedRequest::new(&signed.nonce, method, path_and_query) {
            return Err(TokenError::OtherRequest);
        }
        Ok(Some(&signed.nonce))
    }

    /// Whether an operator has signed it for something that reaches beyond one host. A proof always names one host. But a bearer token
    /// or a certificate that names hosts is limited to them.
    #[must_use]
    pub fn speaks_for_all_hosts(&self) -> bool {
        let is_proof_of_key = self.form == TokenForm::Direct && self.claims.request.is_some();
        self.authority == Authority::Operator && (is_proof_of_key || self.claims.hosts.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AccessTokenId;

    const MESH: [u8; 16] = [7; 16];

    fn login(role: Role) -> TokenClaims {
        TokenClaims::new(AccessTokenId(1), role, at(1000))
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn host(name: &str) -> TokenKey {
        TokenKey::new(&[name.len() as u8; 32], Issuer::Host(name.to_owned()))
    }

    fn operator(mesh: [u8; 16]) -> TokenKey {
        TokenKey::new(&[99; 32], Issuer::Operator { mesh })
    }

    fn verifier(name: &str) -> TokenVerifier {
        TokenVerifier::new(&host(name), Some((MESH, operator(MESH).public())), vec![name.to_owned()]).unwrap()
    }

    #[test]
    fn a_host_accepts_its_own_tokens_and_those_of_the_operator() {
        let here = verifier("db1");
        let of = |key: &TokenKey, login: &TokenClaims| {
            here.verify(&key.sign(login), at(0)).map(|verified| verified.authority == Authority::Operator)
        };
        assert_eq!(of(&host("db1"), &login(Role::Exec)), Ok(false));
        assert_eq!(of(&operator(MESH), &login(Role::Exec)), Ok(true));
        assert_eq!(of(&host("web12"), &login(Role::Exec)), Err(TokenError::OtherHost));
        assert_eq!(of(&operator([8; 16]), &login(Role::Exec)), Err(TokenError::OtherMesh));
        let for_web = TokenClaims { hosts: vec!["web12".to_owned()], ..login(Role::Exec) };
        assert_eq!(of(&operator(MESH), &for_web), Err(TokenError::NotThisHost("web12".to_owned())));
        assert!(here.verify_for(&["web12"], &operator(MESH).sign(&for_web), at(0)).is_ok());
        // Another key that pretends to be the operator.
        let forged = TokenKey::new(&[98; 32], Issuer::Operator { mesh: MESH });
        assert_eq!(of(&forged, &login(Role::Exec)), Err(TokenError::Invalid));
    }

    #[test]
    fn behind_a_service_only_a_single_request_of_the_operator_for_this_host_is_accepted() {
        let behind = |operator| TokenVerifier::behind_service(MESH, operator, "db1".to_owned()).unwrap();
        let with_key = behind(Some(operator(MESH).public()));
        let without_key = behind(None);
        let request = Some(SignedRequest::new("n1", "POST", "/api/hosts/db1/x"));
        let single = TokenClaims { hosts: vec!["db1".to_owned()], request, ..login(Role::Exec) };
        let other_key = TokenKey::new(&[98; 32], Issuer::Operator { mesh: MESH });
        let for_web = TokenClaims { hosts: vec!["web12".to_owned()], ..single.clone() };
        let cases = [
            (&with_key, operator(MESH).sign(&single), None),
            (
                &with_key,
                operator(MESH).sign(&TokenClaims { request: None, ..single.clone() }),
                Some(TokenError::NotSigned),
            ),
            (
                &with_key,
                operator(MESH).sign(&TokenClaims { hosts: vec![], ..single.clone() }),
                Some(TokenError::NotSigned),
            ),
            (&with_key, operator(MESH).sign(&for_web), Some(TokenError::NotThisHost("web12".to_owned()))),
            (&with_key, operator([8; 16]).sign(&single), Some(TokenError::NotSigned)),
            (&with_key, host("db1").sign(&single), Some(TokenError::NotSigned)),
            (&with_key, other_key.sign(&single), Some(TokenError::OtherOperator)),
            (&without_key, operator(MESH).sign(&single), Some(TokenError::NoOperator)),
        ];
        for (row, (verifier, token, want)) in cases.into_iter().enumerate() {
            assert_eq!(verifier.verify(&token, at(0)).err(), want, "row {row}");
        }
    }

    #[test]
    fn a_token_names_hosts_as_people_call_them() {
        let here = verifier("db1.example.org");
        let cases = [("db1", true), ("DB1", true), ("db1.Example.org", true), ("db1.example", false), ("db", false)];
        for (name, want) in cases {
            let token = operator(MESH).sign(&TokenClaims { hosts: vec![name.to_owned()], ..login(Role::View) });
            assert_eq!(here.verify(&token, at(0)).is_ok(), want, "{name}");
        }
    }

    #[test]
    fn a_changed_or_expired_token_is_refused() {
        let token = operator(MESH).sign(&login(Role::View));
        let here = verifier("db1");
        assert_eq!(here.verify(&token, at(999)).map(|verified| verified.claims), Ok(login(Role::View)));
        assert_eq!(here.verify(&token, at(1000)), Err(TokenError::Expired(at(1000))));
        for at_byte in 0..token.len() {
            let mut changed = token.clone().into_bytes();
            changed[at_byte] = if changed[at_byte] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(changed).unwrap();
            assert!(here.verify(&changed, at(0)).is_err(), "byte {at_byte}");
        }
        assert_eq!(here.verify(&"a".repeat(MAX_TOKEN_BYTES + 1), at(0)), Err(TokenError::Invalid));
    }

    #[test]
    fn a_signed_request_is_valid_only_for_this_request() {
        let request = SignedRequest::new("n1", "POST", "/api/hosts/a/x?y");
        let verified = VerifiedToken {
            claims: TokenClaims { request: Some(request), ..login(Role::Exec) },
            authority: Authority::Operator,
            form: TokenForm::Direct,
        };
        assert_eq!(verified.nonce_for("POST", "/api/hosts/a/x?y"), Ok(Some("n1")));
        for (method, path) in [("GET", "/api/hosts/a/x?y"), ("POST", "/api/hosts/a/x?z"), ("POST", "/api/hosts/b/x?y")]
        {
            assert_eq!(verified.nonce_for(method, path), Err(TokenError::OtherRequest), "{method} {path}");
        }
    }

    #[test]
    fn a_token_with_an_unknown_restriction_is_refused() {
        let cases = [
            ("aud", r#"["db1"]"#, None),
            ("projects", r#"["shop"]"#, Some(TokenError::UnknownRestriction)),
            ("level", r#""metrics""#, Some(TokenError::UnknownRestriction)),
            ("request", r#"{"nonce": "n", "digest": "d", "body": "b"}"#, Some(TokenError::UnknownRestriction)),
        ];
        let key = operator(MESH);
        for (field, value, want) in cases {
            let mut claims = serde_json::to_value(login(Role::Exec)).unwrap();
            claims[field] = value.parse().unwrap();
            let message = claims.to_string();
            let footer = key.issuer.footer();
            let token = PublicToken::sign(&key.secret, message.as_bytes(), Some(footer.as_bytes()), None).unwrap();
            assert_eq!(verifier("db1").verify(&token, at(0)).err(), want, "{field}");
        }
    }

    #[test]
    fn a_bearer_token_keeps_its_role_only_if_it_names_exactly_one_host() {
        let cases: [(&[&str], _); 4] = [
            (&["DB1.example.org"], Role::Exec),
            (&[], Role::View),
            (&["db1"], Role::View),
            (&["db1.example.org", "web"], Role::View),
        ];
        for (hosts, want) in cases {
            let claims =
                TokenClaims { hosts: hosts.iter().map(|&host| host.to_owned()).collect(), ..login(Role::Exec) };
            let verified = verifier("db1.example.org").verify(&operator(MESH).sign(&claims), at(0));
            assert_eq!(verified.unwrap().claims.role, want, "{hosts:?}");
        }
    }

    #[test]
    fn a_certificate_needs_its_key_and_limits_it() {
        let delegation = Delegation::new(&operator(MESH), login(Role::Logs), [5; 32]);
        let code = delegation.reveal();
        let certificate = code.split_once(SEPARATOR).unwrap().0;
        let with_seed = |digit: &str| Delegation::parse(&format!("{certificate}~{}", digit.repeat(43)));
        let thief = with_seed("E").unwrap();
        let proof = |host| TokenClaims::proof(AccessTokenId(9), Role::Host, host, SignedRequest::new("n", "GET", "/"));
        let granted = Ok((AccessTokenId(1), Role::Logs, at(1000)));
        let cases = [
            (delegation.session(&host("db1")), granted.clone()),
            (delegation.sign(&proof("db1")), granted),
            (delegation.session(&host("web12")), Err(TokenError::OtherHost)),
            (delegation.sign(&proof("web12")), Err(TokenError::OtherRequest)),
            (delegation.sign(&TokenClaims { request: None, ..proof("db1") }), Err(TokenError::Invalid)),
            (certificate.to_owned(), Err(TokenError::Invalid)),
            (code.clone(), Err(TokenError::Invalid)),
            (thief.session(&host("db1")), Err(TokenError::Invalid)),
            (thief.sign(&proof("db1")), Err(TokenError::Invalid)),
        ];
        for (row, (token, want)) in cases.into_iter().enumerate() {
            let claims = verifier("db1")
                .verify(&token, at(0))
                .map(|verified| (verified.claims.id, verified.claims.role, verified.claims.expires));
            assert_eq!(claims, want, "row {row}");
        }
        assert_eq!(with_seed("A"), None, "a seed of zeros");
    }
}
