use std::sync::Arc;

use ed25519_compact::{KeyPair, Seed};
use serde_json::json;

use super::*;
use crate::{Authority, DelegatedKey, Delegation, Issuer, Role, SignedRequest, TokenClaims, TokenKey, TokenVerifier};

const NOW: Timestamp = Timestamp::constant(1_800_000_000, 0);
const BROWSER: DelegatedKey = DelegatedKey([9; 32]);

fn provider_key(number: u8) -> KeyPair {
    KeyPair::from_seed(Seed::new([number; 32]))
}

/// An ID token of alice, with some claims replaced.
fn token(key: u8, changes: &Value) -> String {
    let mut claims = json!({
        "iss": "https://id.example.org", "aud": "scope", "sub": "17", "iat": NOW.as_second(), "exp": NOW.as_second() + 60,
        "nonce": BROWSER.public_half(), "email": "Alice@example.org", "email_verified": true, "groups": ["ops"],
    });
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let signed =
        [json!({ "alg": "EdDSA", "kid": key.to_string() }), claims].map(|part| base64(part.to_string())).join(".");
    format!("{signed}.{}", base64(provider_key(key).sk.sign(&signed, None)))
}

fn base64(bytes: impl AsRef<[u8]>) -> String {
    BASE64URL_NOPAD.encode(bytes.as_ref())
}

fn host_key(name: &str) -> TokenKey {
    TokenKey::new(&Sha256::digest(name).into(), Issuer::Host(name.to_owned()))
}

fn host(name: &str) -> TokenVerifier {
    let issuer = IssuerUrl::new("https://id.example.org".into()).unwrap();
    let client_id = ClientId::new("scope".into());
    let provider =
        IdTokenVerifier::new(ProviderSettings { issuer, client_id, groups_claim: "groups".into(), scopes: None });
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "1", "x": base64(*provider_key(1).pk) });
    provider.set_keys(serde_json::from_value(json!({ "keys": [key] })).unwrap());
    assert_eq!([1, 2].map(|key| provider.has_key_of(&token(key, &json!({})))), [true, false]);
    let roles = [(Role::Logs, "alice@example.org"), (Role::Exec, "group:ops")]
        .map(|(role, grantee)| (role, grantee.parse().unwrap()));
    TokenVerifier::new(&host_key(name), None, vec![name.to_owned()])
        .unwrap()
        .with_provider(Arc::new(provider), roles.into())
}

fn proof(id_token: String, key: DelegatedKey, host: &str) -> String {
    let claims = TokenClaims::proof(AccessTokenId(0), Role::Host, host, SignedRequest::new("1", "GET", "/"));
    Delegation::of_id_token(id_token, key).sign(&claims)
}

#[test]
fn the_host_that_acts_checks_each_claim_and_its_own_roles() {
    let no_role = |person: &str| Err(TokenError::NoRole(person.to_owned(), ""));
    let cases = [
        (json!({}), Ok(Role::Exec)),
        (json!({ "groups": "ops", "email_verified": false }), Ok(Role::Exec)),
        (json!({ "groups": ["Ops", "dev"] }), Ok(Role::Logs)),
        (json!({ "groups": [], "email_verified": "true" }), Ok(Role::Logs)),
        (json!({ "groups": [], "email_verified": false }), no_role("17")),
        (json!({ "groups": [], "email_verified": null }), no_role("17")),
        (json!({ "groups": [], "email": "alice@example.org.evil.example" }), no_role("alice@example.org.evil.example")),
        (json!({ "iss": "https://id.example.org/other" }), Err(TokenError::OtherProvider)),
        (json!({ "aud": "wiki" }), Err(TokenError::OtherProvider)),
        (json!({ "aud": ["scope", "wiki"] }), Err(TokenError::OtherProvider)),
        (json!({ "aud": ["scope", "wiki"], "azp": "wiki" }), Err(TokenError::OtherProvider)),
        (json!({ "aud": ["scope", "wiki"], "azp": "scope" }), Ok(Role::Exec)),
        (json!({ "exp": NOW.as_second() }), Err(TokenError::SignInEnded)),
        (json!({ "nonce": null }), Err(TokenError::Invalid)),
        (json!({ "groups": [], "email_verified": null, "xms_edov": true }), Ok(Role::Logs)),
        (json!({ "groups": [], "email_verified": null, "xms_edov": "1" }), Ok(Role::Logs)),
        (json!({ "groups": [], "email_verified": null, "xms_edov": false }), no_role("17")),
        (json!({ "groups": vec!["0".repeat(36); 200] }), Ok(Role::Logs)),
        (json!({ "groups": vec!["ops"; 1800] }), Err(TokenError::TooManyGroups)),
    ];
    for (changes, want) in cases {
        let verified = host("b").verify(&proof(token(1, &changes), BROWSER, "b"), NOW);
        let role = match verified {
            Err(TokenError::NoRole(person, missing)) if missing.contains("no groups") => no_role(&person),
            verified => verified.map(|verified| verified.claims.role),
        };
        assert_eq!(role, want, "{changes}");
    }
}

#[test]
fn a_renewal_keeps_the_id_of_its_session_and_cannot_choose_a_later_one() {
    let id_of = |changes| host("b").verify(&proof(token(1, &changes), BROWSER, "b"), NOW).unwrap().claims.id;
    let first = id_of(json!({ "iat": NOW.as_second() - 300 }));
    assert_eq!(id_of(json!({ "nonce": BROWSER.renewal_nonce(first) })), first);
    let later = AccessTokenId::new(Timestamp::constant(1_900_000_000, 0), [0; 2]);
    assert_eq!(id_of(json!({ "nonce": BROWSER.renewal_nonce(later) })).created(), NOW);
}

#[test]
fn a_token_needs_the_signature_of_the_provider() {
    let signed = token(1, &json!({}));
    let other = token(1, &json!({ "sub": "18" }));
    let [header, claims, _] = signed.split('.').collect::<Vec<_>>()[..] else { panic!("three parts") };
    let with_algorithm = |name: &str| format!("{}.{claims}.", base64(json!({ "alg": name }).to_string()));
    let changed = format!("{header}.{claims}.{}", other.rsplit('.').next().unwrap());
    for forged in [with_algorithm("none"), with_algorithm("HS256"), changed, token(2, &json!({}))] {
        assert_eq!(host("b").verify(&proof(forged, BROWSER, "b"), NOW), Err(TokenError::Invalid));
    }
}

#[test]
fn a_host_cannot_use_what_it_has_seen_on_another_one() {
    let id_token = token(1, &json!({}));
    let session = Delegation::of_id_token(id_token.clone(), BROWSER).session(&host_key("a"));
    let at_page = host("a").verify(&session, NOW).unwrap();
    assert_eq!((at_page.authority, at_page.claims.person.as_deref()), (Authority::Provider, Some("Alice@example.org")));
    let replays = [
        (id_token.clone(), TokenError::Invalid),
        (session, TokenError::OtherHost),
        (proof(id_token.clone(), BROWSER, "b"), TokenError::OtherRequest),
        (proof(id_token, DelegatedKey([8; 32]), "c"), TokenError::Invalid),
    ];
    for (text, want) in replays {
        assert_eq!(host("c").verify(&text, NOW), Err(want));
    }
}
