//! A file with a TSIG key. The key signs updates that are sent to a DNS server. `tsig-keygen` writes this format:
//!
//! ```text
//! key "scope-key" {
//!     algorithm hmac-sha256;
//!     secret "c2VjcmV0…";
//! };
//! ```

use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use data_encoding::BASE64;
use hickory_client::proto::rr::rdata::tsig::TsigAlgorithm;
use hickory_client::proto::rr::{Name, TSigner};

/// Allowed difference between the server's clock and ours. RFC 8945 §10 recommends 300 s.
pub(super) const FUDGE_SECS: u16 = 300;

/// Maximum number of bytes to read. A key file has about 150 bytes.
const FILE_BYTES_MAX: u64 = 16 * 1024;

/// A TSIG key (RFC 8945): its name, algorithm and secret.
#[derive(Clone)]
pub struct TsigKey {
    name: Name,
    signer: TSigner,
    /// The content of its file.
    text: String,
}

serde_with::serde_conv!(pub(super) KeyText, TsigKey, |key: &TsigKey| key.text.clone(), |text: String| text.parse());

/// Why a key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyFileError {
    /// The file cannot be read.
    #[error("cannot read {}", .path.display())]
    Io {
        /// Path of the file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The file does not contain a valid key.
    #[error("{}: {reason}", .path.display())]
    NotAKey {
        /// Path of the file.
        path: PathBuf,
        /// Why its content is not valid.
        reason: InvalidTsigKey,
    },
}

/// Why a text is not a valid key.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTsigKey {
    /// The text does not have the format of a key file.
    #[error("not a key file: make one with `tsig-keygen scope-key`")]
    Syntax,
    /// The text contains several keys, and it is unclear which key to use.
    #[error("contains more than one key: keep only the key for scope")]
    Several,
    /// The key's name is not a domain name.
    #[error("{0:?} is not a valid name for a key")]
    Name(String),
    /// The algorithm is not supported.
    #[error("algorithm {0:?} is not supported: use hmac-sha256, hmac-sha384 or hmac-sha512")]
    Algorithm(String),
    /// The secret is empty or not base64.
    #[error("the secret is empty or not base64")]
    Secret,
}

impl TsigKey {
    /// Reads a key file in the format of `tsig-keygen`. Blocks while it reads the file.
    ///
    /// # Errors
    /// [`KeyFileError`], which names the file.
    pub fn read(path: &Path) -> Result<TsigKey, KeyFileError> {
        let text = read_bounded(path).map_err(|source| KeyFileError::Io { path: path.to_owned(), source })?;
        text.parse().map_err(|reason| KeyFileError::NotAKey { path: path.to_owned(), reason })
    }

    /// Name of the key on the server.
    #[must_use]
    pub fn name(&self) -> &Name {
        &self.name
    }

    pub(super) fn signer(&self) -> &TSigner {
        &self.signer
    }
}

/// Omits the secret, so that logs do not contain it.
impl fmt::Debug for TsigKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TsigKey").field("name", &self.name.to_ascii()).finish_non_exhaustive()
    }
}

impl FromStr for TsigKey {
    type Err = InvalidTsigKey;

    fn from_str(text: &str) -> Result<TsigKey, InvalidTsigKey> {
        let clause = parse(text)?;
        let mut name = Name::from_ascii(&clause.name).map_err(|_| InvalidTsigKey::Name(clause.name.clone()))?;
        name.set_fqdn(true);
        let algorithm = algorithm(&clause.algorithm).ok_or(InvalidTsigKey::Algorithm(clause.algorithm))?;
        let secret = BASE64.decode(clause.secret.as_bytes()).map_err(|_| InvalidTsigKey::Secret)?;
        if secret.is_empty() {
            return Err(InvalidTsigKey::Secret);
        }
        let signer = TSigner::new(secret, algorithm, name.clone(), FUDGE_SECS)
            .expect("the library supports all algorithms of `algorithm()`");
        Ok(TsigKey { name, signer, text: text.to_owned() })
    }
}

fn read_bounded(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    File::open(path)?.take(FILE_BYTES_MAX).read_to_string(&mut text)?;
    Ok(text)
}

fn algorithm(name: &str) -> Option<TsigAlgorithm> {
    match name.trim_end_matches('.').to_ascii_lowercase().as_str() {
        "hmac-sha256" => Some(TsigAlgorithm::HmacSha256),
        "hmac-sha384" => Some(TsigAlgorithm::HmacSha384),
        "hmac-sha512" => Some(TsigAlgorithm::HmacSha512),
        _ => None,
    }
}

/// `key NAME { algorithm WORD; secret WORD; };`
struct Clause {
    name: String,
    algorithm: String,
    secret: String,
}

fn parse(text: &str) -> Result<Clause, InvalidTsigKey> {
    let mut tokens = tokens(text)?.into_iter();
    let mut word = || match tokens.next() {
        Some(Token::Word(word)) => Some(word),
        _ => None,
    };
    let keyword = word();
    let name = word();
    if keyword.as_deref() != Some("key") || tokens.next() != Some(Token::Mark('{')) {
        return Err(InvalidTsigKey::Syntax);
    }
    let mut algorithm = None;
    let mut secret = None;
    loop {
        let statement = match tokens.next() {
            Some(Token::Mark('}')) => break,
            Some(Token::Word(statement)) => statement,
            _ => return Err(InvalidTsigKey::Syntax),
        };
        let (Some(Token::Word(value)), Some(Token::Mark(';'))) = (tokens.next(), tokens.next()) else {
            return Err(InvalidTsigKey::Syntax);
        };
        match statement.as_str() {
            "algorithm" => algorithm = Some(value),
            "secret" => secret = Some(value),
            _ => return Err(InvalidTsigKey::Syntax),
        }
    }
    let rest: Vec<Token> = tokens.filter(|token| *token != Token::Mark(';')).collect();
    match (name, algorithm, secret) {
        _ if !rest.is_empty() => Err(InvalidTsigKey::Several),
        (Some(name), Some(algorithm), Some(secret)) => Ok(Clause { name, algorithm, secret }),
        _ => Err(InvalidTsigKey::Syntax),
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Token {
    /// A word, with or without quotes.
    Word(String),
    /// One of `{`, `}` and `;`.
    Mark(char),
}

/// Splits a text in the syntax of `named.conf` into tokens. Comments begin with `//` or `#`, or are between `/*` and `*/`.
fn tokens(text: &str) -> Result<Vec<Token>, InvalidTsigKey> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        if rest.starts_with("//") || first == '#' {
            rest = rest.split_once('\n').map_or("", |(_, after)| after);
        } else if let Some(comment) = rest.strip_prefix("/*") {
            rest = comment.split_once("*/").ok_or(InvalidTsigKey::Syntax)?.1;
        } else if let Some(quoted) = rest.strip_prefix('"') {
            let (word, after) = quoted.split_once('"').ok_or(InvalidTsigKey::Syntax)?;
            tokens.push(Token::Word(word.to_owned()));
            rest = after;
        } else if matches!(first, '{' | '}' | ';') {
            tokens.push(Token::Mark(first));
            rest = &rest[1..];
        } else {
            let end = rest.find(|c: char| c.is_whitespace() || "{};\"".contains(c)).unwrap_or(rest.len());
            tokens.push(Token::Word(rest[..end].to_owned()));
            rest = &rest[end..];
        }
        rest = rest.trim_start();
    }
    Ok(tokens)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn keys_in_the_format_of_bind_are_read() {
        let ok = |name: &str| Ok(name.to_owned());
        let algorithm = |name: &str| Err(InvalidTsigKey::Algorithm(name.to_owned()));
        let cases = [
            ("key \"k\" {\n\talgorithm hmac-sha256;\n\tsecret \"c2VjcmV0\";\n};\n", ok("k.")),
            ("key k{algorithm HMAC-SHA512.;secret c2VjcmV0;};", ok("k.")),
            ("key k { secret \"c2VjcmV0\"; algorithm hmac-sha384; }", ok("k.")),
            ("// by hand\n# twice\nkey /* the */ a.b { algorithm hmac-sha256; secret \"c2Vj//0=\"; };", ok("a.b.")),
            ("key k { algorithm hmac-md5; secret \"c2VjcmV0\"; };", algorithm("hmac-md5")),
            ("key k { algorithm hmac-sha1; secret \"c2VjcmV0\"; };", algorithm("hmac-sha1")),
            ("key k { algorithm hmac-sha256; secret \"c2Vj*\"; };", Err(InvalidTsigKey::Secret)),
            ("key k { algorithm hmac-sha256; secret \"\"; };", Err(InvalidTsigKey::Secret)),
            ("key \"..\" { algorithm hmac-sha256; secret \"c2VjcmV0\"; };", Err(InvalidTsigKey::Name("..".to_owned()))),
            ("key k { algorithm hmac-sha256; };", Err(InvalidTsigKey::Syntax)),
            ("key k { algorithm hmac-sha256; secret; };", Err(InvalidTsigKey::Syntax)),
            ("key k { algorithm hmac-sha256; secret \"c2VjcmV0", Err(InvalidTsigKey::Syntax)),
            ("key { algorithm hmac-sha256; secret \"c2VjcmV0\"; };", Err(InvalidTsigKey::Syntax)),
            ("key k { /* endless", Err(InvalidTsigKey::Syntax)),
            ("c2VjcmV0", Err(InvalidTsigKey::Syntax)),
            ("", Err(InvalidTsigKey::Syntax)),
            ("é { } ;", Err(InvalidTsigKey::Syntax)),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse::<TsigKey>().map(|key| key.name().to_ascii()), want, "{text:?}");
        }
        let one = "key k { algorithm hmac-sha256; secret \"c2VjcmV0\"; };";
        assert_eq!(format!("{one}\n{one}").parse::<TsigKey>().unwrap_err(), InvalidTsigKey::Several);
    }

    #[test]
    fn the_debug_output_of_a_key_hides_the_secret() {
        let key: TsigKey = "key k { algorithm hmac-sha256; secret \"c2VjcmV0\"; };".parse().unwrap();
        assert_eq!(format!("{key:?}"), "TsigKey { name: \"k.\", .. }");
        assert_eq!(key.signer().key(), b"secret");
    }

    #[test]
    fn an_error_names_the_key_file() {
        let dir = tempfile::TempDir::new().unwrap();
        let path = dir.path().join("scope.key");
        let missing = TsigKey::read(&path).unwrap_err();
        assert_eq!(missing.to_string(), format!("cannot read {}", path.display()));
        fs::write(&path, "no key").unwrap();
        let wrong = TsigKey::read(&path).unwrap_err();
        assert!(wrong.to_string().starts_with(&format!("{}: not a key file", path.display())), "{wrong}");
    }
}
