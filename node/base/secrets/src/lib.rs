//! Masks secrets in text that people wrote: environment variables, command lines and labels. Everyone who can open the map
//! can read these texts, so a secret must not leave this host.
//!
//! One scanner reads each text once, word by word. It masks
//! - the value after the name of a secret: `--password x`, `AccountKey=x`, `"token": "x"`. See `names.rs`;
//! - tokens in the format of a known vendor, and long random words. See `tokens.rs`;
//! - passwords in URLs and private keys in PEM;
//! - arguments in which a known program expects a password, as in `mysql -px`. See `programs.rs`.
//!
//! `value.rs` finds the start and the end of a value. In case of doubt, a value is masked, because a visible password does
//! more harm than a hidden harmless value.
//!
//! The time is linear in the length of the text. A rule reads ahead only in a value that it then masks, in a single word, or
//! for a limited number of bytes. Command lines of thousands of processes pass through here, so there are no regular
//! expressions.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod names;
mod programs;
#[cfg(test)]
mod tests;
mod tokens;
mod value;

use std::borrow::Cow;
use std::ops::Range;

use self::names::Meaning;
use self::programs::{PasswordFlag, PasswordForm};
use self::value::{Argument, Link, ValueStart};

/// The text that replaces a secret.
pub const MASK: &str = "***";

/// Separates the arguments of a command line, as in `/proc/PID/cmdline`.
const ARGUMENT_END: u8 = 0;

/// Limit for the length of `:password` in `user:password@host` without a scheme, in bytes.
const LOGIN_BYTES_MAX: usize = 256;

/// Callers cut long texts, at 1024 bytes or more. So the `@` after the password of a URL may be missing at the end of a text
/// that has at least this length.
const CUT_BYTES_MIN: usize = 1000;

/// Masks the secrets in a text. The arguments of a command line must be separated by NULs. Otherwise the end of an
/// argument with spaces is unknown.
pub fn masked(text: &str) -> Cow<'_, str> {
    Scanner::new(text).run()
}

/// Masks the secrets in the value of a variable or a label. The result is [`MASK`] if the whole value is secret.
pub fn masked_value<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let meaning = Meaning::of(name);
    if meaning.hides(value) {
        return Cow::Borrowed(MASK);
    }
    let mut scanner = Scanner::new(value);
    scanner.public = 0..usize::from(meaning == Meaning::Public);
    scanner.run()
}

/// Reads a text from the start to the end and copies it without its secrets.
struct Scanner<'a> {
    text: &'a str,
    output: String,
    /// Number of bytes of `text` that `output` represents.
    copied: usize,
    chunk: Chunk,
    argument: Argument,
    /// Flags with which the last known program takes a password.
    password_flags: &'static [PasswordFlag],
    /// Meaning of the next field `value`, as in `{"name": "DB_PASSWORD", "value": "x"}`.
    entry: Meaning,
    /// Range of the text in which random words are no secrets: in the value of a name such as `public_key`, and in a
    /// certificate.
    public: Range<usize>,
}

/// A part of the text without spaces and quotes.
#[derive(Clone, Copy, Default)]
struct Chunk {
    end: usize,
    /// Position of its last `@`.
    last_at_sign: Option<usize>,
}

impl<'a> Scanner<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            text,
            output: String::new(),
            copied: 0,
            chunk: Chunk::default(),
            argument: Argument::default(),
            password_flags: &[],
            entry: Meaning::Unknown,
            public: 0..0,
        }
    }

    fn run(mut self) -> Cow<'a, str> {
        let mut at = 0;
        while let Some(start) = self.find(at, is_word_byte) {
            let end = self.word_from(start).end;
            self.argument.read_to(start, self.text.as_bytes());
            at = end;
            if let Some(secret) = self.secret_at(start, end) {
                self.output.push_str(&self.text[self.copied..secret.start]);
                self.output.push_str(MASK);
                self.copied = secret.end;
                at = secret.end;
            }
        }
        if self.copied == 0 {
            return Cow::Borrowed(self.text);
        }
        self.output.push_str(&self.text[self.copied..]);
        Cow::Owned(self.output)
    }

    /// The secret in the word at `start..end`. If the word is the name of a secret, this is the value after the word. The
    /// range is never empty and begins at `start` or later.
    fn secret_at(&mut self, start: usize, end: usize) -> Option<Range<usize>> {
        let word = self.slice(start..end);
        let secret = if self.text[end..].starts_with("://") {
            self.url_password(word, end + "://".len())
        } else if word.ends_with("-----BEGIN") {
            self.private_key(end)
        } else {
            self.password_argument(start, end)
                .or_else(|| self.named_value(start, end))
                .or_else(|| self.login(start, end))
                .or_else(|| self.token(start, end))
        };
        secret.filter(|secret| !secret.is_empty())
    }

    /// The value after the name at `start..end`, if it is secret.
    fn named_value(&mut self, start: usize, end: usize) -> Option<Range<usize>> {
        let word = self.slice(start..end);
        let value = self.value_start(start, end).filter(|_| !self.is_login_note(start))?;
        let meaning = match value.link {
            Link::Space if self.is_sql_password(word, value) => Meaning::of("password"),
            Link::Space => self.meaning_before_space(word, value)?,
            Link::TightColon => match word.strip_prefix('/').unwrap_or(word) {
                path if path.contains('/') => return None, // `registry/token:1.0`
                name => Meaning::of(name).weakened(),      // also `/password:x`
            },
            Link::Equals | Link::Colon => self.meaning_of_entry(word, value.at),
        };
        let first_word = self.word_from(self.after_quote(value.at));
        if meaning == Meaning::Public {
            // Keep a range that already contains this value. It can be a certificate without an end, which contains the
            // rest of the text.
            if !self.public.contains(&first_word.start) {
                self.public = first_word;
            }
            return None;
        }
        let is_rest = value.opener == ARGUMENT_END || (self.argument.is_at_name() && self.is_rest_of_argument(value));
        let is_long = meaning >= Meaning::Secret || is_rest;
        let range = if is_long { self.value_range(value)? } else { first_word };
        meaning.hides(&self.text[range.clone()]).then_some(range)
    }

    /// Whether the name at `start` is part of the note with which MySQL and MariaDB end their error 1045. The note only says
    /// whether the client has sent a password.
    fn is_login_note(&self, start: usize) -> bool {
        let (before, rest) = self.text.split_at(start);
        before.ends_with("(using ") && ["password: YES)", "password: NO)"].iter().any(|note| rest.starts_with(note))
    }

    /// Whether a value is the password in `IDENTIFIED BY 'x'`, or in `IDENTIFIED WITH plugin BY 'x'`.
    fn is_sql_password(&self, word: &str, value: ValueStart) -> bool {
        const CLAUSE_BYTES_MAX: usize = 64;
        let has_keyword = || {
            let clause = self.text.floor_char_boundary(value.name_at.saturating_sub(CLAUSE_BYTES_MAX))..value.name_at;
            self.text[clause].split_whitespace().rev().take(3).any(|word| word.eq_ignore_ascii_case("identified"))
        };
        ["by", "as", "using"].iter().any(|link| word.eq_ignore_ascii_case(link))
            && self.after_quote(value.at) > value.at
            && has_keyword()
    }

    /// The meaning of a name that is followed by a space. Most words before a space are not names. So only these words
    /// count: flags, `bearer`, `basic` and `password`, and names before a quoted value.
    fn meaning_before_space(&self, word: &str, value: ValueStart) -> Option<Meaning> {
        let next = self.byte(value.at);
        if word.eq_ignore_ascii_case("bearer") {
            return Some(Meaning::Secret);
        }
        if word.eq_ignore_ascii_case("basic") {
            return tokens::is_base64(&self.text[self.word_from(value.at)]).then_some(Meaning::Secret);
        }
        let is_whole_argument = value.opener == ARGUMENT_END && self.byte(value.at - 1) == ARGUMENT_END;
        let is_name = (word.starts_with('-') && next != b'-')
            || (is_whole_argument && word == "password") // `nmcli device wifi connect NAME password x`
            || is_quote(next); // `ALTER USER a PASSWORD 'x'`
        is_name.then(|| Meaning::of(word))
    }

    /// The meaning of a name. In `{"name": "DB_PASSWORD", "value": "x"}`, the name of `x` is `DB_PASSWORD`.
    fn meaning_of_entry(&mut self, word: &str, value_at: usize) -> Meaning {
        let is_any = |names: [&str; 2]| names.iter().any(|name| word.eq_ignore_ascii_case(name));
        if is_any(["name", "key"]) {
            self.entry = Meaning::of(&self.text[self.word_from(self.after_quote(value_at))]);
        } else if word.eq_ignore_ascii_case("value") {
            return std::mem::replace(&mut self.entry, Meaning::Unknown);
        }
        Meaning::of(word)
    }

    /// The password in the authority of a URL (RFC 3986, 3.2.1), which begins at `start`. Without a password, the user name
    /// of an HTTP URL is usually a token.
    fn url_password(&mut self, scheme: &str, start: usize) -> Option<Range<usize>> {
        let chunk = self.chunk(start);
        let authority_end = self.end(start, |byte| matches!(byte, b'/' | b'?' | b'#')).min(chunk.end);
        let authority = &self.text[start..authority_end];
        let end = match authority.rfind('@') {
            Some(length) => start + length,
            // An unescaped `/` in a password ends the authority before its `@`.
            None if authority.starts_with('[') || has_port(authority) => return None,
            None if chunk.last_at_sign.is_some() => chunk.last_at_sign?,
            None if chunk.end == self.text.len() && chunk.end >= CUT_BYTES_MIN => authority_end,
            None => return None,
        };
        let login = self.slice(start..end);
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let is_user_secret = tokens::secret_in(user).is_some();
        if password.is_empty() || password == "x-oauth-basic" || is_user_secret {
            return (is_user_secret || scheme.ends_with("http") || scheme.ends_with("https")).then_some(start..end);
        }
        (!names::is_reference(password)).then_some(start + user.len() + 1..end)
    }

    /// The password in `user:password@host`, without a scheme.
    fn login(&mut self, start: usize, end: usize) -> Option<Range<usize>> {
        /// Schemes of URIs without `//`, and names that are written like them.
        const SCHEMES: [&str; 8] = ["acct", "jsr", "mailto", "npm", "pkg", "sip", "sips", "xmpp"];
        let word = self.slice(start..end);
        let is_first = !matches!(self.before(start), b'@' | b':');
        if self.byte(end) != b':' || !is_first || word.contains('/') || SCHEMES.contains(&word) {
            return None;
        }
        let at_sign = self.chunk(end).last_at_sign.filter(|at| (end + 2..end + LOGIN_BYTES_MAX).contains(at))?;
        let password = end + 1..at_sign;
        let text = &self.text[password.clone()];
        let has_host = self.byte(at_sign + 1).is_ascii_alphanumeric() || self.byte(at_sign + 1) == b'[';
        let is_image = self.text[at_sign..].starts_with("@sha256:"); // `nginx:1.25@sha256:…`
        (has_host && !is_image && !text.starts_with('/') && !text.contains("://") && !names::is_reference(text))
            .then_some(password)
    }

    /// The body of a PEM block (RFC 7468), if the block is a private key. `label_at` is the end of `-----BEGIN`.
    fn private_key(&mut self, label_at: usize) -> Option<Range<usize>> {
        const LABEL_BYTES_MAX: usize = 40;
        const DASHES: &str = "-----";
        if self.public.contains(&label_at) {
            return None;
        }
        let label = self.slice(label_at..self.text.floor_char_boundary(label_at + LABEL_BYTES_MAX));
        let start = label_at + label.find(DASHES).map_or(label.len(), |length| length + DASHES.len());
        let rest = &self.text.as_bytes()[start..];
        let is_end = |at: &usize| rest[*at] == ARGUMENT_END || rest[*at..].starts_with(b"-----END");
        let body = start..start + (0..rest.len()).find(is_end).unwrap_or(rest.len());
        if label.contains("PRIVATE KEY") {
            return Some(body);
        }
        self.public = label_at..body.end;
        None
    }

    /// The password in an argument of a known program, such as `mysql -px` or `curl -u user:x`.
    fn password_argument(&mut self, start: usize, end: usize) -> Option<Range<usize>> {
        let word = self.slice(start..end);
        if !word.starts_with('-') {
            self.password_flags = programs::password_flags(word).unwrap_or(self.password_flags);
            return None;
        }
        let flag = self.password_flags.iter().find(|flag| flag.matches(word))?;
        let is_alone = word == flag.name && matches!(self.byte(end), ARGUMENT_END | b' ' | b'=');
        let value = if is_alone {
            let next = self.value_start(start, end)?;
            Some(next).filter(|next| flag.form != PasswordForm::Attached && self.byte(next.at) != b'-')?
        } else {
            let at = start + flag.name.len();
            ValueStart { name_at: start, at, link: Link::Equals, opener: self.before(start) }
        };
        let form = flag.form;
        self.password_flags = &[]; // The rest may belong to another program: `sshpass -px ssh -p 22 db1`.
        let range = self.value_range(value)?;
        let text = &self.text[range.clone()];
        if names::is_reference(text) {
            return None;
        }
        match form {
            PasswordForm::AfterUser => Some(range.start + text.find([':', '%'])? + 1..range.end),
            PasswordForm::Attached | PasswordForm::Next | PasswordForm::Either => Some(range),
        }
    }

    /// The secret part of a word that is a token.
    fn token(&mut self, start: usize, end: usize) -> Option<Range<usize>> {
        let word = self.slice(start..end);
        if let Some(path) = tokens::hook_path(word) {
            return Some(start + path..self.chunk(start).end);
        }
        let is_public = self.public.contains(&start);
        let secret = if is_public { tokens::formatted_secret_in(word)? } else { tokens::secret_in(word)? };
        Some(start + secret..self.end(end, |byte| byte != b'=')) // Base64 may end with `=`.
    }

    /// The chunk that contains `at`. All calls together read the text only once, because `at` only grows.
    fn chunk(&mut self, at: usize) -> Chunk {
        if at >= self.chunk.end {
            let end =
                self.end(at, |byte| is_space(byte) || is_quote(byte) || matches!(byte, ARGUMENT_END | b'<' | b'>'));
            let last_at_sign = self.text.as_bytes()[at..end].iter().rposition(|byte| *byte == b'@');
            self.chunk = Chunk { end, last_at_sign: last_at_sign.map(|offset| at + offset) };
        }
        let last_at_sign = self.chunk.last_at_sign.filter(|position| *position >= at);
        Chunk { last_at_sign, ..self.chunk }
    }

    /// The position after the quote at `at`, or `at` if there is no quote.
    fn after_quote(&self, at: usize) -> usize {
        let quote_at = self.end(at, |byte| byte != b'\\');
        if is_quote(self.byte(quote_at)) { quote_at + 1 } else { at }
    }

    fn word_from(&self, start: usize) -> Range<usize> {
        start..self.end(start, |byte| !is_word_byte(byte))
    }

    /// The position of the first byte from `at` that is `wanted`.
    fn find(&self, at: usize, wanted: impl Fn(u8) -> bool) -> Option<usize> {
        let rest = self.text.as_bytes().get(at..)?;
        Some(at + rest.iter().position(|byte| wanted(*byte))?)
    }

    /// The position of the first byte from `at` that is `wanted`, or the end of the text.
    fn end(&self, at: usize, wanted: impl Fn(u8) -> bool) -> usize {
        self.find(at, wanted).unwrap_or(self.text.len())
    }

    fn slice(&self, range: Range<usize>) -> &'a str {
        &self.text[range]
    }

    /// The byte before `at`. A space if `at` is the start of the text.
    fn before(&self, at: usize) -> u8 {
        if at == 0 { b' ' } else { self.byte(at - 1) }
    }

    /// The byte at `at`; a NUL after the end of the text.
    fn byte(&self, at: usize) -> u8 {
        self.text.as_bytes().get(at).copied().unwrap_or(ARGUMENT_END)
    }
}

/// Whether a byte belongs to a word: to a name, a path or a token.
fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.' | b'+' | b'/' | b'%' | b'~' | b'$')
}

fn is_quote(byte: u8) -> bool {
    matches!(byte, b'"' | b'\'' | b'`')
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

fn is_space(byte: u8) -> bool {
    byte.is_ascii_whitespace()
}

/// Whether the authority of a URL is a host, with or without a port, or a list of hosts. Then it contains no password.
fn has_port(authority: &str) -> bool {
    let Some((_, port)) = authority.split_once(':') else { return true };
    port.trim_start_matches(|c: char| c.is_ascii_digit()).chars().next().is_none_or(|next| next == ',')
}
