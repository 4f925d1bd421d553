//! The value of `--check`.

use std::str::FromStr;

use secrets::masked;
use serde::{Deserialize, Serialize};
use url::{Position, Url};

/// Maximum length of a URL, in bytes.
const URL_BYTES_MAX: usize = 300;

/// A check that the operator has asked for. The text form is `URL [status=NUMBER] [text=TEXT]`, and the text can contain spaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenCheck {
    /// It has a host and a port.
    pub(crate) url: Url,
    pub(crate) status: Option<u16>,
    pub(crate) text: Option<String>,
}

/// Why a text is not a [`GivenCheck`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what each one means")]
pub enum InvalidCheck {
    #[error("the URL must begin with https://, http:// or tcp://")]
    Scheme,
    #[error("the URL is invalid: {0}")]
    Syntax(#[from] url::ParseError),
    #[error("the URL is longer than {URL_BYTES_MAX} characters")]
    TooLong,
    #[error("checks send no credentials: remove the user from the URL")]
    Credentials,
    #[error("a TCP check has only a host and a port, as in tcp://db1:5432")]
    Tcp,
    #[error("a check is one URL, then its status, then its text: separate several checks with `;`")]
    Order,
    #[error("{0:?} is invalid: the URL can be followed by a status such as status=200, and then by text=TEXT")]
    Expectation(String),
}

impl GivenCheck {
    /// The URL as other hosts and people see it, without the secrets that scope recognises.
    #[must_use]
    pub fn name(&self) -> String {
        let is_root = &self.url[Position::BeforePath..Position::AfterQuery] == "/";
        masked(&self.url[..if is_root { Position::BeforePath } else { Position::AfterQuery }]).into_owned()
    }

    /// The name or the address of its server.
    #[must_use]
    pub fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }
}

impl FromStr for GivenCheck {
    type Err = InvalidCheck;

    fn from_str(whole: &str) -> Result<Self, InvalidCheck> {
        let with_text = whole.trim().split_once(" text=").filter(|(_, text)| !text.is_empty());
        let (rest, text) = with_text.map_or((whole, None), |(rest, text)| (rest, Some(text.to_owned())));
        if text.as_ref().is_some_and(|text| text.contains(" status="))
            || rest.contains(",http")
            || rest.contains(",tcp:")
        {
            return Err(InvalidCheck::Order);
        }
        let mut words = rest.split_whitespace();
        let url = parse_url(words.next().unwrap_or_default())?;
        let mut status = None;
        for word in words {
            let number = word.strip_prefix("status=").and_then(|number| number.parse().ok());
            let valid = number.filter(|number| (200..600).contains(number) && status.is_none());
            status = Some(valid.ok_or_else(|| InvalidCheck::Expectation(word.to_owned()))?);
        }
        let has_http_parts = status.is_some() || text.is_some() || url[Position::BeforePath..].len() > 1;
        if url.scheme() == "tcp" && (has_http_parts || url.port().is_none()) {
            return Err(InvalidCheck::Tcp);
        }
        Ok(Self { url, status, text })
    }
}

fn parse_url(text: &str) -> Result<Url, InvalidCheck> {
    if !["https://", "http://", "tcp://"].iter().any(|scheme| text.starts_with(scheme)) {
        return Err(InvalidCheck::Scheme);
    }
    let url = Url::parse(text)?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(InvalidCheck::Credentials);
    }
    if url.as_str().len() > URL_BYTES_MAX { Err(InvalidCheck::TooLong) } else { Ok(url) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_normalised_or_refused_with_the_reason() {
        let cases = [
            ("https://Shop.example:443/", Ok("https://shop.example None None")),
            ("http://a/b status=204 text=all good", Ok("http://a/b Some(204) Some(\"all good\")")),
            ("http://a/b?token=made-up-secret", Ok("http://a/b?token=*** None None")),
            ("tcp://[::1]:5432", Ok("tcp://[::1]:5432 None None")),
            ("shop.example", Err(InvalidCheck::Scheme)),
            ("http://a,http://b", Err(InvalidCheck::Order)),
            ("tcp://db", Err(InvalidCheck::Tcp)),
            ("https://me:secret@a", Err(InvalidCheck::Credentials)),
            ("http://a http://b", Err(InvalidCheck::Expectation("http://b".to_owned()))),
        ];
        for (text, want) in cases {
            let got = text.parse().map(|it: GivenCheck| format!("{} {:?} {:?}", it.name(), it.status, it.text));
            assert_eq!(got, want.map(str::to_owned), "{text}");
        }
    }
}
