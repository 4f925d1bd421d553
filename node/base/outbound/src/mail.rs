//! Sends e-mail over SMTP (RFC 5321), with TLS from the start (RFC 8314) or after STARTTLS (RFC 3207).

use std::error::Error as _;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use lettre::Message;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Mailboxes};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Certificate, CertificateStore, TlsParameters};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{Error, SUBMISSION_PORT, SUBMISSIONS_PORT};
use percent_encoding::percent_decode_str;
use tokio::time::timeout;
use url::Url;

use crate::tcp;
use crate::tls::{TlsError, classify, system_certificates};
use crate::webhook::{in_time, tls_advice, without_name};

/// Time limit of a message. Some servers delay their greeting to deter spam, or scan a message before they accept it.
const MESSAGE_MAX: Duration = Duration::from_secs(30);

/// Time that the server gets to confirm the end of the session.
const QUIT_MAX: Duration = Duration::from_secs(1);

/// A mail server with a sender and recipients: `smtp://USER:PASSWORD@HOST:PORT?from=ADDRESS&to=ADDRESS,ADDRESS`. The URL is a secret, so
/// `Debug` shows no part of it.
#[derive(Clone, PartialEq, Eq)]
pub struct Mailer {
    url: Url,
    encryption: Encryption,
    from: Mailbox,
    to: Vec<Mailbox>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Encryption {
    FromStart,
    StartTls,
    Off,
}

/// Why a text is not a [`Mailer`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidMailUrl {
    /// It is no URL, or has a part that a mail server does not have.
    #[error(
        "write smtp://USER:PASSWORD@HOST:PORT?from=ADDRESS&to=ADDRESS; in a password, write / as %2F, ? as %3F, # as %23 and % as %25"
    )]
    Syntax,
    /// The parameter with this name is missing, or is no address.
    #[error("the parameter `{0}` needs an e-mail address, as in ?from=scope@example.org&to=ops@example.org")]
    Address(&'static str),
    /// It has a login and `tls=off`.
    #[error("a password is never sent without encryption: remove tls=off, or the user and the password")]
    ExposedPassword,
}

impl Mailer {
    /// The URL in its normal form.
    #[must_use]
    pub fn secret_url(&self) -> &Url {
        &self.url
    }

    /// Sends one message of plain text. If the server refuses only some recipients, the others get it, and this returns the reason.
    ///
    /// # Errors
    /// The reason as text for people. Other hosts see it, so it has the code of the server, but not its text, which can repeat addresses.
    pub async fn send(&self, subject: &str, body: String) -> Result<Option<String>, String> {
        let message = self.message(subject, body).map_err(|error| error.to_string())?;
        let delivery = async {
            let mut connection = self.connect().await?;
            if !self.url.username().is_empty() {
                let login =
                    Credentials::new(decoded(self.url.username()), decoded(self.url.password().unwrap_or_default()));
                connection.auth(DEFAULT_MECHANISMS, &login).await.map_err(failed("the login"))?;
            }
            let refusal = self.send_envelope(&mut connection).await?;
            connection.command(Data).await.map_err(failed("the message"))?;
            connection.message(&message.formatted()).await.map_err(failed("the message"))?;
            Ok((connection, refusal))
        };
        let (mut connection, refusal) = in_time(MESSAGE_MAX, delivery).await?;
        // The server has accepted the message, so an error must not cause a second one.
        let _ = timeout(QUIT_MAX, connection.quit()).await;
        Ok(refusal)
    }

    async fn send_envelope(&self, connection: &mut AsyncSmtpConnection) -> Result<Option<String>, String> {
        connection.command(Mail::new(Some(self.from.email.clone()), Vec::new())).await.map_err(failed("the sender"))?;
        let mut refusals = Vec::new();
        for (number, recipient) in (1..).zip(&self.to) {
            let response = connection.command(Rcpt::new(recipient.email.clone(), Vec::new())).await;
            refusals.extend(response.err().map(failed(&format!("recipient {number}"))));
        }
        match refusals.len() {
            0 => Ok(None),
            some if some < self.to.len() => Ok(Some(refusals.join("; "))),
            _ => Err(refusals.swap_remove(0)),
        }
    }

    fn message(&self, subject: &str, body: String) -> Result<Message, lettre::error::Error> {
        let id = format!("<{:032x}@{}>", rand::random::<u128>(), self.from.email.domain());
        // Prevents automatic replies (RFC 3834).
        let automatic = HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
        let mut message = Message::builder().from(self.from.clone()).subject(subject).message_id(Some(id));
        for recipient in &self.to {
            message = message.to(recipient.clone());
        }
        message.raw_header(automatic).header(ContentType::TEXT_PLAIN).body(body)
    }

    async fn connect(&self) -> Result<AsyncSmtpConnection, String> {
        let host = self.url.host_str().unwrap_or_default();
        let usual_port = if self.encryption == Encryption::FromStart { SUBMISSIONS_PORT } else { SUBMISSION_PORT };
        let connected = tcp::connect(host, self.url.port().unwrap_or(usual_port)).await;
        let (socket, address) = connected.map_err(|error| without_name(&error))?;
        // Many servers refuse `localhost`, and names without a domain.
        let hello = ClientId::Domain(self.from.email.domain().to_owned());
        let connection = if self.encryption == Encryption::FromStart {
            // lettre begins with TLS only on a connection of its own. The first one has found an address that works.
            drop(socket);
            AsyncSmtpConnection::connect_tokio1(address, None, &hello, Some(tls(host)?), None).await
        } else {
            AsyncSmtpConnection::connect_with_transport(Box::new(socket), &hello).await
        };
        let mut connection = connection.map_err(failed("the connection"))?;
        if self.encryption == Encryption::StartTls {
            if !connection.can_starttls() {
                return Err("the mail server offers no encryption: if you trust the network, add &tls=off to the URL"
                    .to_owned());
            }
            connection.starttls(tls(host)?, &hello).await.map_err(failed("STARTTLS"))?;
        }
        Ok(connection)
    }
}

/// Trusts the same authorities as HTTPS.
fn tls(host: &str) -> Result<TlsParameters, String> {
    let name = host.trim_matches(['[', ']']).to_owned();
    let mut parameters = TlsParameters::builder(name).certificate_store(CertificateStore::None);
    // lettre fails if a single authority is malformed.
    let usable =
        system_certificates().into_iter().filter(|der| rustls::RootCertStore::empty().add(der.clone()).is_ok());
    for authority in usable.filter_map(|der| Certificate::from_der(der.to_vec()).ok()) {
        parameters = parameters.add_root_certificate(authority);
    }
    parameters.build().map_err(|error| error.to_string())
}

fn failed(step: &str) -> impl Fn(Error) -> String {
    move |error| {
        let cause =
            std::iter::successors(error.source(), |&cause| cause.source()).find_map(|cause| cause.downcast_ref());
        match (error.status(), cause.map(classify)) {
            (Some(code), _) => format!("the mail server has refused {step} with the code {code}"),
            (None, None | Some(TlsError::Other(_))) => format!("the exchange with the mail server failed: {error}"),
            (None, Some(TlsError::NoTls)) => {
                "this port does not begin with TLS: use smtp:// instead of smtps://".to_owned()
            }
            (None, Some(cause @ TlsError::Untrusted)) => {
                format!("{}; a self-signed one needs CA:FALSE", tls_advice(&cause))
            }
            (None, Some(cause)) => tls_advice(&cause).to_owned(),
        }
    }
}

/// Unlike in a form, `+` is no space here, because addresses can contain it.
fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

impl FromStr for Mailer {
    type Err = InvalidMailUrl;

    fn from_str(text: &str) -> Result<Self, InvalidMailUrl> {
        let is_of_server = |url: &Url| url.has_host() && url.path().len() <= 1 && url.fragment().is_none();
        let url = Url::parse(text).ok().filter(is_of_server).ok_or(InvalidMailUrl::Syntax)?;
        let mut encryption = match (url.scheme(), url.port()) {
            ("smtps", _) | ("smtp", Some(SUBMISSIONS_PORT)) => Encryption::FromStart,
            ("smtp", _) => Encryption::StartTls,
            _ => return Err(InvalidMailUrl::Syntax),
        };
        let mut from = decoded(url.username());
        let mut to = Vec::new();
        for parameter in url.query().unwrap_or_default().split_terminator('&') {
            match parameter.split_once('=') {
                Some(("from", address)) => from = decoded(address),
                Some(("to", list)) => {
                    to.extend(decoded(list).parse::<Mailboxes>().map_err(|_| InvalidMailUrl::Address("to"))?);
                }
                Some(("tls", "off")) if url.username().is_empty() => encryption = Encryption::Off,
                Some(("tls", "off")) => return Err(InvalidMailUrl::ExposedPassword),
                _ => return Err(InvalidMailUrl::Syntax),
            }
        }
        if to.is_empty() {
            return Err(InvalidMailUrl::Address("to"));
        }
        Ok(Self { url, encryption, from: from.parse().map_err(|_| InvalidMailUrl::Address("from"))?, to })
    }
}

impl fmt::Debug for Mailer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mailer")
    }
}

#[cfg(test)]
mod tests {
    use super::InvalidMailUrl::{Address, ExposedPassword, Syntax};
    use super::*;

    #[test]
    fn a_url_names_the_sender_and_the_recipients() {
        let cases = [
            ("smtp://me@a.org:word@mail?to=ops+night@a.org,b@a.org", Ok("me@a.org ops+night@a.org b@a.org")),
            ("smtps://key:word@mail/?from=s@a.org&to=b@a.org&to=c@a.org", Ok("s@a.org b@a.org c@a.org")),
            ("smtp://key:word@mail?to=b@a.org", Err(Address("from"))),
            ("smtp://mail?from=s@a.org", Err(Address("to"))),
            ("smtp://mail?from=s@a.org&to=b@a.org%0D%0ABcc:c@a.org", Err(Address("to"))),
            ("smtp://me:12/34@mail?from=s@a.org&to=b@a.org", Err(Syntax)),
            ("smtp://mail?from=s@a.org&to=b@a.org&ssl=off", Err(Syntax)),
            ("smtp://me@a.org:word@mail?to=b@a.org&tls=off", Err(ExposedPassword)),
        ];
        let addresses = |Mailer { from, to, .. }| to.iter().fold(from.to_string(), |all, next| format!("{all} {next}"));
        for (text, want) in cases {
            assert_eq!(text.parse().map(addresses), want.map(str::to_owned), "{text}");
        }
    }
}
