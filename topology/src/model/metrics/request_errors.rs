//! Failed and pending requests: the codes and classes of errors, and the requests that still wait for a response.

use std::cmp::Reverse;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::RequestProtocol;
use crate::model::kind::Kind;

/// The number of codes that are kept for some requests.
const CODES_MAX: usize = 4;

/// The error of a response, or of a TLS handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ErrorCode {
    /// It decides what the number means.
    pub protocol: RequestProtocol,
    /// The number from the protocol, a SQLSTATE in base 36, or four letters from a fixed list.
    pub number: u32,
}

const fn word(letters: &[u8; 4]) -> u32 {
    u32::from_be_bytes(*letters)
}

/// The errors that have no number. The columns are their letters in the BPF program, their name and their class.
const WORDS: [(&[u8; 4], &str, Kind); 17] = [
    (b"ERR ", "no code", Kind::Other),
    (b"NONE", "no result", Kind::Other),
    (b"FULL", "limit of clients", Kind::TooManyConnections),
    (b"OOM ", "OOM", Kind::OutOfMemory),
    // memcached.
    (b"CLIE", "CLIENT_ERROR", Kind::Other),
    (b"SERV", "SERVER_ERROR", Kind::Other),
    // Redis.
    (b"BKEY", "BUSYGROUP or BUSYKEY", Kind::Expected),
    (b"BUSY", "BUSY", Kind::Lock),
    (b"CLUS", "CLUSTERDOWN", Kind::Other),
    (b"LOAD", "LOADING", Kind::Starting),
    (b"MAST", "MASTERDOWN", Kind::Other),
    (b"MISC", "MISCONF", Kind::DiskFull),
    (b"NOAU", "NOAUTH", Kind::LoginRefused),
    (b"NOPE", "NOPERM", Kind::LoginRefused),
    (b"PASS", "WRONGPASS", Kind::LoginRefused),
    (b"READ", "READONLY", Kind::ReadOnly),
    (b"TYPE", "WRONGTYPE", Kind::Other),
];

impl ErrorCode {
    /// The number of a response that is no error.
    pub const SUCCESS: u32 = 0;

    /// The number of a response whose status cannot be read.
    pub const UNKNOWN_STATUS: u32 = word(b"????");

    /// Its meaning.
    #[must_use]
    pub fn class(self) -> Kind {
        use Kind::*;
        use RequestProtocol::{Dns, Fastcgi, Http, Http2, Memcached, Mongodb, Mysql, Postgres, Tls};
        match (self.protocol, self.number) {
            // RFC 8446, section 6.
            (Tls, 45) => CertificateExpired,
            (Tls, 42..=44 | 46 | 48 | 116) => CertificateRejected,
            (Tls, _) => HandshakeFailed,
            _ if let Some((_, class)) = self.as_word() => class,
            (Http | Http2 | Fastcgi, 400..500) | (Dns, 3) => Expected,
            (Postgres, _) => class_of_sqlstate(&self.sqlstate()),
            (Mysql, number) => class_of_mysql(number),
            (Mongodb, number) => class_of_mongodb(number),
            (Memcached, 0x20) => LoginRefused,
            (Memcached, 0x82) => OutOfMemory,
            _ => Other,
        }
    }

    /// Whether clients cause it in normal work.
    #[must_use]
    pub fn is_expected(self) -> bool {
        self.class() == Kind::Expected
    }

    /// Whether it says more than that a request has failed.
    #[must_use]
    pub fn is_specific(self) -> bool {
        self.number != word(b"ERR ")
    }

    fn as_word(self) -> Option<(&'static str, Kind)> {
        WORDS.iter().find(|(letters, ..)| word(letters) == self.number).map(|(_, name, class)| (*name, *class))
    }

    pub(super) fn sqlstate(self) -> String {
        let digit = |position| char::from_digit(self.number / 36_u32.pow(position) % 36, 36);
        (0..5).rev().filter_map(digit).collect::<String>().to_uppercase()
    }
}

/// From "PostgreSQL Error Codes" in its manual.
fn class_of_sqlstate(sqlstate: &str) -> Kind {
    match sqlstate {
        "28000" | "28P01" | "42501" => Kind::LoginRefused,
        "53300" => Kind::TooManyConnections,
        "53200" => Kind::OutOfMemory,
        "53100" => Kind::DiskFull,
        "25006" => Kind::ReadOnly,
        "40P01" | "55P03" => Kind::Lock,
        "3D000" | "3F000" | "42703" | "42704" | "42883" | "42P01" => Kind::SchemaMismatch,
        "57P01" | "57P02" | "57P03" => Kind::Starting,
        // A duplicate key, a foreign key, an exclusion, and a conflict after which the client tries again.
        "23505" | "23503" | "23P01" | "40001" => Kind::Expected,
        _ => Kind::Other,
    }
}

/// From the lists of error codes of MySQL and MariaDB.
fn class_of_mysql(number: u32) -> Kind {
    match number {
        1044 | 1045 | 1129 | 1130 | 1142 | 1143 | 1698 | 1820 | 1862 | 3118 | 4151 => Kind::LoginRefused,
        1040 | 1203 | 1226 => Kind::TooManyConnections,
        1037 | 1038 | 1041 => Kind::OutOfMemory,
        1021 | 1114 => Kind::DiskFull,
        1036 | 1290 | 1792 | 1836 => Kind::ReadOnly,
        1205 | 1213 | 3572 => Kind::Lock,
        1049 | 1054 | 1146 | 1305 => Kind::SchemaMismatch,
        1053 => Kind::Starting,
        1022 | 1062 | 1451 | 1452 | 1586 => Kind::Expected,
        _ => Kind::Other,
    }
}

/// From "Error Codes" in the manual of MongoDB.
fn class_of_mongodb(number: u32) -> Kind {
    match number {
        13 | 18 => Kind::LoginRefused,
        146 | 292 => Kind::OutOfMemory,
        14031 => Kind::DiskFull,
        189 | 10107 | 13435 => Kind::ReadOnly,
        24 | 46 => Kind::Lock,
        121 => Kind::SchemaMismatch,
        91 | 11600 | 13436 => Kind::Starting,
        // A collection exists already, a conflict after which the client tries again, and a duplicate key.
        48 | 112 | 11000 => Kind::Expected,
        _ => Kind::Other,
    }
}

/// Writes it as the documentation of its protocol does.
impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use RequestProtocol::{Dns, Fastcgi, Grpc, Http, Http2, Postgres, Tls};
        match (self.protocol, self.number) {
            _ if let Some((name, _)) = self.as_word() => f.write_str(name),
            (Http | Http2 | Fastcgi, status @ 400..) => write!(f, "status {status}"),
            (Http2 | Grpc, code) => write!(f, "reset with code {code}"),
            (Postgres, _) => write!(f, "SQLSTATE {}", self.sqlstate()),
            (Tls, alert) => write!(f, "TLS alert {alert}"),
            (Dns, 2) => f.write_str("SERVFAIL"),
            (Dns, 3) => f.write_str("NXDOMAIN"),
            (Dns, 5) => f.write_str("REFUSED"),
            (_, number) => write!(f, "error {number}"),
        }
    }
}

/// What is wrong with the requests of a period. Empty if all of them have succeeded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RequestDetails {
    /// The most important codes, each with its number of errors. Expected errors come last.
    pub errors: Vec<(ErrorCode, u32)>,
    /// Number of requests that had waited for a second or more at its end. A sum of periods counts a request once in each.
    pub waiting: u32,
    /// The age of the oldest of them.
    pub waited_micros: u64,
    /// Number of TLS handshakes that have ended without a request.
    pub failed_handshakes: u32,
    /// How often scope has lost its place in a connection of HTTP/2.
    pub lost_places: u32,
}

impl RequestDetails {
    /// Whether nothing is wrong.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The most frequent code, with its number of errors. Expected errors count only if there is no other one.
    #[must_use]
    pub fn most_frequent(&self) -> Option<(ErrorCode, u32)> {
        self.errors.first().copied()
    }

    /// Adds handshakes with the same alert.
    pub fn add_failed_handshakes(&mut self, count: u32, code: ErrorCode) {
        *self = self.joined(&Self { errors: vec![(code, count)], failed_handshakes: count, ..Self::default() });
    }

    pub(super) fn joined(&self, other: &Self) -> Self {
        let mut errors = self.errors.clone();
        for &(code, count) in &other.errors {
            match errors.iter_mut().find(|(known, _)| *known == code) {
                Some((_, sum)) => *sum = sum.saturating_add(count),
                None => errors.push((code, count)),
            }
        }
        let joined = Self {
            errors,
            waiting: self.waiting.saturating_add(other.waiting),
            waited_micros: self.waited_micros.max(other.waited_micros),
            failed_handshakes: self.failed_handshakes.saturating_add(other.failed_handshakes),
            lost_places: self.lost_places.saturating_add(other.lost_places),
        };
        joined.bounded()
    }

    pub(super) fn halved(&self) -> Self {
        let errors = self.errors.iter().map(|(code, count)| (*code, count / 2)).collect();
        Self { errors, waiting: self.waiting / 2, failed_handshakes: self.failed_handshakes / 2, ..*self }.bounded()
    }

    /// Sorts the codes, and keeps the most important ones.
    pub(super) fn bounded(mut self) -> Self {
        self.errors.retain(|(_, count)| *count > 0);
        self.errors.sort_by_key(|(code, count)| (code.is_expected(), Reverse(*count), *code));
        self.errors.truncate(CODES_MAX);
        self.errors.shrink_to_fit();
        self
    }

    pub(super) fn encoded_bytes_max(&self) -> usize {
        if self.is_empty() { 0 } else { 90 + 40 * self.errors.len() }
    }
}
