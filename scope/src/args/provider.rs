//! The flags for single sign-on. `scope launch` and `scope serve` name the identity provider in the same way.

use std::path::PathBuf;
use std::sync::Arc;

use access::{Member, ProviderSettings, Role};
use anyhow::{Context, Result};
use clap::Args;
use node::{ClientId, IdentityProvider, IssuerUrl, RedirectUrl, SingleSignOn};

use crate::secret_file::{shared_secret, shown};

/// Flags that name an identity provider.
#[derive(Debug, Args)]
#[command(next_help_heading = "Single sign-on")]
#[allow(clippy::struct_field_names, reason = "the fields have the names of the flags")]
pub(crate) struct ProviderArgs {
    /// URL of an OpenID Connect provider, exactly as in the claim `iss` of its tokens
    #[arg(long, value_name = "URL", env = "SCOPE_OIDC_ISSUER", requires = "oidc_client_id", value_parser = issuer)]
    oidc_issuer: Option<IssuerUrl>,
    /// ID of the client at this provider, with the authorization code flow and PKCE
    #[arg(long, value_name = "ID", env = "SCOPE_OIDC_CLIENT_ID", requires = "oidc_issuer")]
    oidc_client_id: Option<String>,
    /// File with the secret of the client, if it has one. Only the host on which people sign in needs it
    #[arg(long, value_name = "FILE", env = "SCOPE_OIDC_CLIENT_SECRET_FILE", requires = "oidc_issuer")]
    pub(super) oidc_client_secret_file: Option<PathBuf>,
    /// Claim of the ID token that lists the groups of a person [default: groups]
    #[arg(long, value_name = "NAME", env = "SCOPE_OIDC_GROUPS_CLAIM", requires = "oidc_issuer")]
    oidc_groups_claim: Option<String>,
    /// Scopes to ask for, besides openid [default: email,profile, and groups if the provider has it]
    #[arg(long, value_name = "SCOPE", env = "SCOPE_OIDC_SCOPES", value_delimiter = ',', requires = "oidc_issuer")]
    oidc_scopes: Option<Vec<String>>,
}

/// Flags for the single sign-on of a host.
#[derive(Debug, Args)]
#[command(mut_arg("oidc_issuer", |issuer| issuer.requires("oidc_role")))]
pub(crate) struct SignOnArgs {
    #[command(flatten)]
    pub(super) provider: ProviderArgs,
    /// Gives a role on this host to a group or a verified e-mail address; can be given several times
    ///
    /// Examples: `exec=group:ops`, `view=alice@example.org`. Everybody else is refused, and the map needs a login.
    #[arg(long, value_name = "ROLE=MEMBER", env = "SCOPE_OIDC_ROLE", value_delimiter = ',', requires = "oidc_issuer", value_parser = role_of_member)]
    pub(super) oidc_role: Vec<(Role, Member)>,
    /// HTTPS address of the page of this peer, if people sign in here. Register it as a redirect URI at the provider
    ///
    /// This peer can then act as these people on all hosts, so choose a host that you trust. The other hosts need only the other flags.
    #[arg(long, value_name = "URL", env = "SCOPE_OIDC_PAGE", requires = "oidc_issuer", value_parser = page)]
    oidc_page: Option<RedirectUrl>,
}

impl ProviderArgs {
    /// # Errors
    /// If the client secret cannot be read.
    pub(crate) fn provider(&self) -> Result<Option<IdentityProvider>> {
        let Some((issuer, client_id)) = self.oidc_issuer.clone().zip(self.oidc_client_id.clone()) else {
            return Ok(None);
        };
        let settings = ProviderSettings {
            issuer,
            client_id: ClientId::new(client_id),
            groups_claim: self.oidc_groups_claim.as_deref().unwrap_or("groups").to_owned(),
            scopes: self.oidc_scopes.clone(),
        };
        let read =
            |path| shared_secret::<String>(path).with_context(|| format!("--oidc-client-secret-file {}", shown(path)));
        let secret = self.oidc_client_secret_file.as_deref().map(read).transpose()?.map(|text| text.trim().to_owned());
        Ok(Some(IdentityProvider::new(settings, secret, |request| Box::pin(outbound::fetch(request)))))
    }
}

impl SignOnArgs {
    pub(crate) fn is_on(&self) -> bool {
        self.provider.oidc_issuer.is_some()
    }

    /// The page on which people sign in.
    pub(crate) fn page(&self) -> Option<&RedirectUrl> {
        self.oidc_page.as_ref()
    }

    /// # Errors
    /// If the client secret cannot be read.
    pub(crate) fn config(&self) -> Result<Option<SingleSignOn>> {
        let provider = self.provider.provider()?;
        Ok(provider.map(|provider| SingleSignOn { provider: Arc::new(provider), redirect: self.oidc_page.clone() }))
    }
}

fn issuer(text: &str) -> Result<IssuerUrl, &'static str> {
    IssuerUrl::new(text.to_owned())
        .ok()
        .filter(|_| page(text).is_ok())
        .ok_or("give a URL that begins with https://, without `?` and `#`")
}

/// Plain HTTP is allowed only if it does not leave the machine.
fn page(text: &str) -> Result<RedirectUrl, &'static str> {
    let is_safe = |page: &RedirectUrl| {
        let url = page.url();
        let is_local = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        (url.scheme() == "https" || (url.scheme() == "http" && is_local))
            && url.query().is_none()
            && url.fragment().is_none()
    };
    RedirectUrl::new(text.to_owned())
        .ok()
        .filter(is_safe)
        .ok_or("give a URL such as https://scope.example.org:4040/, without `?` and `#`")
}

fn role_of_member(text: &str) -> Result<(Role, Member), String> {
    let (role, member) =
        text.split_once('=').ok_or("write ROLE=MEMBER, as in `exec=group:ops` or `view=alice@example.org`")?;
    Ok((role.parse().map_err(|error| format!("{error}"))?, member.parse().map_err(|error| format!("{error}"))?))
}
