//! The names of common error codes, for people who do not know them by heart.

use super::{ErrorCode, RequestProtocol};

impl ErrorCode {
    /// The code with its name if that is known: `SQLSTATE 42703, undefined column`.
    #[must_use]
    pub fn with_name(self) -> String {
        let name = match self.protocol {
            RequestProtocol::Postgres => of_sqlstate(&self.sqlstate()),
            RequestProtocol::Mysql => of_mysql(self.number),
            RequestProtocol::Mongodb => of_mongodb(self.number),
            RequestProtocol::Tls => of_tls_alert(self.number),
            _ => None,
        };
        name.map_or_else(|| self.to_string(), |name| format!("{self}, {name}"))
    }
}

/// After the condition names in "PostgreSQL Error Codes" of its manual.
fn of_sqlstate(sqlstate: &str) -> Option<&'static str> {
    Some(match sqlstate {
        "08P01" => "protocol violation",
        "22001" => "value too long",
        "22003" => "number out of range",
        "2200H" => "sequence exhausted",
        "22P02" => "invalid input syntax",
        "23502" => "null value not allowed",
        "23503" => "foreign key violation",
        "23505" => "duplicate key",
        "23514" => "check violation",
        "25006" => "read-only transaction",
        "25P02" => "transaction has failed",
        "26000" => "unknown prepared statement",
        "28000" => "not authorised",
        "28P01" => "wrong password",
        "3D000" => "unknown database",
        "40001" => "serialisation failure",
        "40P01" => "deadlock",
        "42501" => "missing privilege",
        "42601" => "syntax error",
        "42703" => "undefined column",
        "42883" => "undefined function",
        "42P01" => "undefined table",
        "53100" => "disk full",
        "53300" => "too many connections",
        "54000" => "program limit exceeded",
        "55P03" => "lock not available",
        "57014" => "query cancelled",
        "57P03" => "cannot connect now",
        "XX001" => "data corrupted",
        _ => return None,
    })
}

/// After the lists of error codes of MySQL and MariaDB. Numbers below 1000 come from a storage engine.
fn of_mysql(number: u32) -> Option<&'static str> {
    Some(match number {
        145 | 1194 => "table has crashed",
        167 | 1467 => "auto-increment out of range",
        1040 => "too many connections",
        1044 | 1045 => "access denied",
        1048 => "null value not allowed",
        1049 => "unknown database",
        1054 => "unknown column",
        1062 => "duplicate key",
        1064 => "syntax error",
        1114 => "table is full",
        1129 => "host is blocked",
        1142 => "missing privilege",
        1146 => "unknown table",
        1153 => "packet too large",
        1205 => "lock wait timeout",
        1213 => "deadlock",
        1264 => "value out of range",
        1290 => "forbidden by a server option",
        1364 => "field has no default",
        1366 => "invalid value",
        1406 => "value too long",
        _ => return None,
    })
}

/// After "Error Codes" in the manual of MongoDB.
fn of_mongodb(number: u32) -> Option<&'static str> {
    Some(match number {
        13 => "not authorised",
        18 => "authentication failed",
        43 => "cursor not found",
        50 => "time limit exceeded",
        59 => "unknown command",
        121 => "document fails validation",
        292 => "memory limit of a query exceeded",
        10107 | 13435 => "not the primary",
        11000 => "duplicate key",
        14031 => "disk full",
        _ => return None,
    })
}

/// RFC 8446, section 6.
fn of_tls_alert(number: u32) -> Option<&'static str> {
    Some(match number {
        40 => "handshake failure",
        42 => "bad certificate",
        44 => "certificate revoked",
        45 => "certificate expired",
        46 => "certificate unknown",
        48 => "unknown CA",
        70 => "protocol version",
        80 => "internal error",
        112 => "unrecognised name",
        116 => "certificate required",
        _ => return None,
    })
}
