//! The levels of messages, and how loggers write them in plain text.

use std::str::FromStr;
use std::sync::LazyLock;

use regex::bytes::Regex;
use serde::{Deserialize, Serialize};

use crate::pattern;

/// The level of a plain line is among its first words, and within this many bytes.
const WORDS_MAX: usize = 8;
const PREFIX_BYTES_MAX: usize = 160;

/// Prefixes in which one character is the level: those of Kubernetes (klog), Redis, Gitea, and etcd before 3.5.
static LETTER_PREFIX: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^[IWEF]\d{4} \d\d:|^\d+:[MSCX] \d+ \w+ \d+ [\d:.]+ [.*#-] |^[\d-]+ [\d:.]+ [DINWEC] \| |^[\d/]+ [\d:]+ \S+ \[[DIWEF]\] ",
    )
});

/// The priority that the syslogd of `BusyBox` writes after the time and the host name. Many programs give errors the lower ones too.
static SYSLOG_PRIORITY: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^\w{3} [ \d]\d [\d:]{8} \S+ (?:auth|authpriv|cron|daemon|ftp|kern|mail|syslog|user|local\d)\.(warn|err|crit|alert|emerg) ",
    )
});

/// How serious a message is. The numbers are part of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Level {
    /// Also `trace`.
    Debug = 1,
    /// Also `notice`.
    Info = 2,
    /// Something unusual that the program has coped with.
    Warning = 3,
    /// Also an exception without a level.
    Error = 4,
    /// Also `critical`, `alert`, `emerg` and `panic`.
    Fatal = 5,
}

/// A text is not the name of a level.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the levels are debug, info, warning, error and fatal")]
pub struct UnknownLevel;

impl FromStr for Level {
    type Err = UnknownLevel;

    /// Accepts the names of the common loggers, in upper or lower case.
    fn from_str(name: &str) -> Result<Self, UnknownLevel> {
        let mut buffer = [0; "information".len()];
        let lower = buffer.get_mut(..name.len()).ok_or(UnknownLevel)?;
        lower.copy_from_slice(name.as_bytes());
        lower.make_ascii_lowercase();
        Ok(match &*lower {
            b"debug" | b"debu" | b"dbug" | b"dbg" | b"trace" | b"trac" | b"trc" | b"fine" => Self::Debug,
            b"info" | b"information" | b"inf" | b"notice" | b"note" => Self::Info,
            b"warning" | b"warn" | b"wrn" => Self::Warning,
            b"error" | b"erro" | b"err" | b"severe" | b"fail" => Self::Error,
            b"fatal" | b"fata" | b"ftl" | b"critical" | b"crit" | b"alert" | b"emerg" | b"panic" => Self::Fatal,
            _ => return Err(UnknownLevel),
        })
    }
}

impl Level {
    /// The level in a field of a structured line: a name, the letter of MongoDB, or the number of pino and Bunyan.
    pub(crate) fn of_field(value: &str) -> Option<Self> {
        let of_number = || match value.parse::<u8>().ok()? / 10 {
            1 | 2 => Some(Self::Debug),
            3 => Some(Self::Info),
            4 => Some(Self::Warning),
            5 => Some(Self::Error),
            6 => Some(Self::Fatal),
            _ => None,
        };
        let of_letter = || <[u8; 1]>::try_from(value.as_bytes()).ok().and_then(|[letter]| Self::of_letter(letter));
        value.parse().ok().or_else(of_number).or_else(of_letter)
    }

    /// The level in the prefix of a plain line.
    pub(crate) fn of_text(text: &str) -> Option<Self> {
        if let Some(prefix) = LETTER_PREFIX.find(text.as_bytes()) {
            let is_letter = |byte: &&u8| !b" |]".contains(byte);
            let letter = prefix.as_bytes().first().filter(|first| first.is_ascii_uppercase());
            return Self::of_letter(*letter.or_else(|| prefix.as_bytes().iter().rfind(is_letter))?);
        }
        if let Some(priority) = SYSLOG_PRIORITY.captures(text.as_bytes()) {
            return str::from_utf8(&priority[1]).ok()?.parse().ok();
        }
        // PHP-FPM and web servers pass on the messages of PHP with a level of their own.
        let text = text.split_once("PHP message: ").map_or(text, |(_, message)| message);
        // A quoted text can come from a client, as the path in an access log does.
        let prefix = text[..text.floor_char_boundary(PREFIX_BYTES_MAX)].split('"').next()?;
        for (start, word) in words(prefix).take(WORDS_MAX) {
            // PostgreSQL gives this level to errors and to routine messages.
            if word == "LOG" {
                return None;
            }
            match word.parse() {
                Ok(level) if is_label(prefix, start, word) => return Some(level),
                _ => {}
            }
        }
        None
    }

    fn of_letter(letter: u8) -> Option<Self> {
        match letter {
            b'D' | b'.' | b'-' => Some(Self::Debug),
            b'I' | b'N' | b'*' => Some(Self::Info),
            b'W' | b'#' => Some(Self::Warning),
            b'E' => Some(Self::Error),
            b'F' | b'C' => Some(Self::Fatal),
            _ => None,
        }
    }
}

/// The words of several letters and without digits, with their positions.
fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let parts = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let words = parts.filter(|part| part.len() > 1 && part.bytes().all(|byte| !byte.is_ascii_digit()));
    words.map(move |word| (word.as_ptr().addr() - text.as_ptr().addr(), word))
}

/// Whether the name of a level stands out from the sentence, as in `ERROR`, `[error]` and `Error: …`.
fn is_label(text: &str, start: usize, word: &str) -> bool {
    let before = &text[..start];
    let after = &text[start + word.len()..];
    let is_in_name = before.ends_with(['/', '=', '?', '.']) || after.starts_with(['/', '=', '.']);
    let is_upper_case = word.bytes().all(|byte| byte.is_ascii_uppercase());
    let is_set_apart = after.starts_with([']', '>', ':', '\t']) || after.starts_with(" error:");
    !is_in_name && (is_upper_case || is_set_apart || start == 0)
}
