//! Decides from the name of a variable, flag, label or field whether its value is secret.

use std::collections::HashSet;
use std::sync::LazyLock;

use super::{MASK, tokens};

/// Maximum number of bytes of a name that are read, from its end.
const NAME_BYTES_MAX: usize = 96;

/// The meaning of a name: whether its value is a secret. Later variants are stronger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Meaning {
    /// The value describes a secret or identifies something: `PASSWORD_FILE`, `TOKEN_URL`, `public_key`, `config-hash`.
    Public,
    /// The name says nothing about the value.
    Unknown,
    /// The value is a secret only if it looks generated, or like `user:password`: `key`, `code`, `auth`.
    Doubtful,
    /// The value is a secret, unless it has another obvious meaning, such as a file: `token`, `API_KEY`.
    Secret,
    /// The value is a secret, even if it is a number or a normal word.
    Password,
}

impl Meaning {
    /// The meaning of a name. Its words may be separated (`db-password`) or begin with capitals (`dbPassword`).
    pub(super) fn of(name: &str) -> Self {
        if matches!(name, "--notify" | "SCOPE_NOTIFY" | "--heartbeat" | "SCOPE_HEARTBEAT") {
            return Self::Password; // Any part of the URL for our own notifications can be the secret.
        }
        if is_route(name) {
            return Self::Unknown;
        }
        let name = name.strip_prefix("-D").unwrap_or(name); // a property of Java, as in `-Dkey=x`
        let name = &name.as_bytes()[name.len().saturating_sub(NAME_BYTES_MAX)..];
        let mut lower = [0; NAME_BYTES_MAX];
        lower[..name.len()].copy_from_slice(name);
        lower.make_ascii_lowercase();

        let mut meaning = Self::Unknown;
        let mut key_meaning = Self::Password;
        let mut is_guessable = true;
        let mut previous: &[u8] = b"";
        let mut last: &[u8] = b"";
        let mut start = 0;
        for at in 0..=name.len() {
            let is_separator = name.get(at).is_none_or(|byte| !byte.is_ascii_alphanumeric());
            if !is_separator && !begins_word(name, at) {
                continue;
            }
            let word = stem(&lower[start..at]);
            start = at + usize::from(is_separator);
            if word == b"no" && last.is_empty() {
                return Self::Public; // `--no-password`
            }
            if !word.is_empty() {
                meaning = meaning.max(noun(word, last.is_empty() && at == name.len()));
                key_meaning = key_meaning.min(meaning_of_key(word));
                is_guessable &= !word.ends_with(b"key") && !word.ends_with(b"token");
                (previous, last) = (last, word);
            }
        }
        match last {
            b"url" | b"uri" if previous.ends_with(b"hook") => meaning, // The URL of a webhook is enough to use it.
            b"id" if previous == b"secret" => meaning,                 // Vault's secret id is one half of a token.
            b"user" if previous == b"basicauth" => meaning, // Traefik's list of users contains hashes of their passwords.
            b"key" | b"token" => meaning.min(key_meaning),
            // The hash of a password is enough to guess the password. Keys and tokens are too long for this.
            b"checksum" | b"digest" | b"md" | b"sha" if meaning >= Self::Secret && is_guessable => meaning,
            b"auth" if !previous.is_empty() => Self::Secret, // `BASIC_AUTH`
            b"error" | b"exception" => Self::Unknown,        // `KeyError: 'DATABASE_URL'`
            b"pin" => Self::Password,
            b"root" if previous == b"db" => Self::Password,
            _ if IS_PROPERTY.contains(last) => Self::Public,
            _ => meaning,
        }
    }

    /// The meaning if it is not certain that the value belongs to the name.
    pub(super) fn weakened(self) -> Self {
        if self == Self::Secret { Self::Doubtful } else { self }
    }

    /// Whether the value of a name with this meaning is a secret. If it is not, the scanner still looks for secrets
    /// inside the value.
    pub(super) fn hides(self, value: &str) -> bool {
        match self {
            Self::Public => false,
            Self::Unknown => tokens::is_mnemonic(value),
            Self::Doubtful => tokens::is_generated(value) || tokens::is_mnemonic(value) || is_login(value),
            Self::Secret => !is_setting(value) && !is_short_number(value) && !is_file(value) && !is_plain_url(value),
            Self::Password => !is_setting(value),
        }
    }
}

/// Whether this is a label that says where Traefik serves a container. Its middle is the name of a router, such as `password-manager`,
/// and says nothing about the value.
fn is_route(name: &str) -> bool {
    name.strip_prefix("traefik.").and_then(|rest| rest.rsplit_once('.')).is_some_and(|(owner, option)| {
        let is_router = owner.split('.').nth(1) == Some("routers") || owner.ends_with("frontend");
        is_router && (option.eq_ignore_ascii_case("rule") || option.eq_ignore_ascii_case("entrypoints"))
    })
}

/// Whether a new word begins with the capital at `at`, as in `dbPassword` and `DBPassword`.
fn begins_word(name: &[u8], at: usize) -> bool {
    let is_lower = |at: usize| name.get(at).is_some_and(u8::is_ascii_lowercase);
    at > 0
        && name[at].is_ascii_uppercase()
        && (is_lower(at - 1) || (name[at - 1].is_ascii_uppercase() && is_lower(at + 1)))
}

/// A word without the number at its end and without its plural `s`: `token` for `tokens2`.
fn stem(word: &[u8]) -> &[u8] {
    let digits = word.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
    let word = &word[..word.len() - digits];
    match word {
        [.., b's', b's'] | [] => word,
        [rest @ .., b's'] if rest.len() >= 2 => rest,
        _ => word,
    }
}

/// The meaning that a single word gives to a name. `is_alone` is true if the name has no other words.
fn noun(word: &[u8], is_alone: bool) -> Meaning {
    const PASSWORDS: [&[u8]; 4] = [b"passw", b"passphrase", b"passcode", b"mnemonic"];
    const NO_PASSWORDS: [&[u8]; 10] = [
        b"bypass",
        b"compass",
        b"encompass",
        b"keepass",
        b"lastpass",
        b"multipass",
        b"onepass",
        b"overpass",
        b"surpass",
        b"trespass",
    ];
    const NO_KEYS: [&[u8]; 7] = [b"donkey", b"hockey", b"hotkey", b"jockey", b"monkey", b"turkey", b"whiskey"];
    let contains = |part: &[u8]| word.windows(part.len()).any(|window| window == part);
    match word {
        b"pw" | b"passw" | b"pincode" | b"dbroot" | b"psk" | b"cred" | b"phrase" | b"seedphrase" => Meaning::Password,
        b"key" if is_alone => Meaning::Doubtful,
        b"auth" | b"code" | b"otp" | b"seed" | b"session" | b"sessid" | b"sid" => Meaning::Doubtful,
        b"authorization" | b"basicauth" | b"masterauth" | b"bearer" | b"jwt" | b"pepper" | b"salt" | b"sig"
        | b"signature" => Meaning::Secret,
        _ if word.ends_with(b"pass") && !NO_PASSWORDS.contains(&word) => Meaning::Password,
        _ if word.ends_with(b"pwd") || word.ends_with(b"webhook") => Meaning::Password,
        _ if word.ends_with(b"key") && !NO_KEYS.contains(&word) => Meaning::Secret,
        _ if word.ends_with(b"token") || word.ends_with(b"cookie") => Meaning::Secret,
        _ if word.len() < b"secret".len() => Meaning::Unknown,
        _ if PASSWORDS.iter().any(|part| contains(part)) => Meaning::Password,
        _ if contains(b"secret") || contains(b"credential") => Meaning::Secret,
        _ => Meaning::Unknown,
    }
}

/// The strongest possible meaning of a key or token that this word describes.
fn meaning_of_key(word: &[u8]) -> Meaning {
    match word {
        b"authorized" | b"gpg" | b"pgp" | b"pub" | b"public" | b"publishable" => Meaning::Public,
        b"cache" | b"foreign" | b"partition" | b"primary" | b"shard" | b"sort" => Meaning::Doubtful,
        _ => Meaning::Password,
    }
}

/// If a name ends with one of these words, its value is not a secret. The value is a property of a secret, such as its
/// location or its lifetime, or it identifies an object.
const PROPERTIES: &str = "
    bucket cmd command dir directory domain endpoint file filename folder host location namespace path port server
    sock socket stdin store uri url vault volume
    checksum class column commit digest field fingerprint header id integrity issuer md name prefix ref revision sha
    table uid user username uuid version
    age alg algorithm audience count day disabled duration enabled encryption expiration expire expiry format hour
    httponly interval length lifetime limit manager max method min minute mode policy prompt provider rate realm
    required samesite scope second secure service size timeout ttl type
";

static IS_PROPERTY: LazyLock<HashSet<&[u8]>> =
    LazyLock::new(|| PROPERTIES.split_ascii_whitespace().map(str::as_bytes).collect());

/// Whether the value is a switch, a path, a mask, an error of a file or the name of a variable. Then even the value of `password` is no secret.
fn is_setting(value: &str) -> bool {
    const SWITCHES: [&str; 14] =
        ["", "0", "1", "disabled", "enabled", "false", "nil", "no", "none", "null", "off", "on", "true", "yes"];
    const ERRORS: [&str; 5] = ["eacces", "enoent", "enospc", "eperm", "erofs"];
    let value = value.trim();
    value == MASK
        || ERRORS.contains(&value)
        || (value.len() <= 8 && SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch)))
        || is_reference(value)
        || is_path(value)
}

/// Whether the value is filled in later: `$PASSWORD`, `${PASSWORD}`, `$(cat FILE)`, `{{ password }}`, `%(password)s`.
pub(super) fn is_reference(value: &str) -> bool {
    let is_name = |text: &str| {
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_. ".contains(&byte))
    };
    let inside = |open: &str, close: &str| {
        value.strip_prefix(open).and_then(|rest| rest.strip_suffix(close)).is_some_and(is_name)
    };
    // A password may begin with `$` too. So a variable without braces must be written in capitals.
    let is_variable = value
        .strip_prefix('$')
        .is_some_and(|name| is_name(name) && !name.bytes().any(|byte| byte.is_ascii_lowercase()));
    is_variable
        || inside("${", "}")
        || inside("${{", "}}")
        || inside("{{", "}}")
        || inside("%(", ")s")
        || value == "$(cat"
}

/// Whether the value is an absolute path, or one that begins with `./`, `../` or `~/`. A random value that begins with
/// `/` is not a path.
fn is_path(value: &str) -> bool {
    let is_path_byte = |byte: u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-./+@, ".contains(&byte);
    let Some((before, path)) = value.split_once('/') else { return false };
    matches!(before, "" | "." | ".." | "~")
        && path.bytes().all(is_path_byte)
        && (path.contains('/') || path.bytes().all(|byte| byte.is_ascii_lowercase()))
        && !tokens::is_random(path)
}

/// Whether the value is `user:password`, and not `host:port`.
fn is_login(value: &str) -> bool {
    let is_part = |text: &str| !text.is_empty() && !text.contains([' ', '/', ':', '"']);
    value
        .split_once(':')
        .is_some_and(|(user, password)| is_part(user) && is_part(password) && !is_short_number(password))
}

fn is_short_number(value: &str) -> bool {
    value.len() < 8 && value.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
}

/// Whether the value is the name of a file that may contain a secret.
fn is_file(value: &str) -> bool {
    const EXTENSIONS: [&str; 14] =
        ["asc", "cer", "conf", "crt", "env", "ini", "jks", "json", "key", "p12", "pem", "pfx", "yaml", "yml"];
    let name = value.rsplit_once('.').filter(|(_, extension)| EXTENSIONS.contains(extension));
    name.is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte)))
}

/// Whether the value is a URL without parameters. The scanner masks a password in such a URL later.
fn is_plain_url(value: &str) -> bool {
    value.contains("://") && !value.contains([' ', '=', '"', '\'', '\n', '\0'])
}
