//! Finds the class of an error from its words. Most of them are the texts of `errno` and the names of common exceptions.

use std::sync::LazyLock;

use regex::bytes::Regex;
use topology::model::fact::LogClass;

use crate::pattern;

/// The first class with a matching phrase counts, so a cause comes before the effects that a message can name too.
const PHRASES: [(LogClass, &[&str]); 17] = [
    (
        LogClass::OutOfMemory,
        &["out ?of ?memory", "cannot allocate memory", "MemoryError", "allowed memory size", "OOM command"],
    ),
    (LogClass::DiskFull, &["no space left", "disk (is )?full", "ENOSPC", "disk quota exceeded"]),
    (LogClass::ReadOnly, &["read.?only (file ?system|transaction|replica|database)"]),
    (LogClass::TooManyFiles, &["too many open files", r"\bEMFILE"]),
    (
        LogClass::TooManyConnections,
        &[
            "too many (connections|clients)",
            "remaining connection slots",
            "max number of clients",
            "reached (pm.)?max_children",
            "worker_connections are not enough",
            "pool (is )?exhausted",
        ],
    ),
    (LogClass::AddressInUse, &["(address|connection) (already )?in use", "EADDRINUSE", "port .{1,12}already in use"]),
    (
        LogClass::LoginRefused,
        &[
            "authentication failed",
            "access denied for user",
            "login (failed|was refused)",
            "invalid (credentials|password)",
            "not authori[sz]ed",
            "no pg_hba.conf entry",
            r"\b(NOAUTH|WRONGPASS|ACCESS_REFUSED)\b",
        ],
    ),
    (
        LogClass::PermissionDenied,
        &["permission ?(denied|error)", r"\bEACCES", "operation not permitted", "AccessDenied", "invalid permissions"],
    ),
    (
        LogClass::MissingModule,
        &[
            "no module named",
            "cannot find (module|package)",
            "could not find or load main class",
            "(ClassNotFound|NoClassDefFound|ImportError|LoadError)",
            "error while loading shared libraries",
        ],
    ),
    (
        LogClass::MissingFile,
        &[
            "no ?such ?file",
            r"\bENOENT",
            "file ?not ?found",
            "command not found",
            ": not found$",
            "failed opening required",
        ],
    ),
    (
        LogClass::BadCertificate,
        &[
            "x509:",
            "certificate.{0,20}(expired|verif|unknown|invalid)",
            "(bad|self.signed|load( SSL)?) certificate",
            "PKIX",
        ],
    ),
    (
        LogClass::NameNotResolved,
        &[
            "host not found",
            "no such host",
            "name or service not known",
            "failure in name resolution",
            "could not (resolve|translate) (host|address)",
            r"\b(ENOTFOUND|EAI_AGAIN|UnknownHostException)",
        ],
    ),
    (
        LogClass::ConnectionFailed,
        &[
            "connection (refused|reset)",
            "(could not|cannot|can't|failed to|unable to) connect",
            "no route to host",
            "network is unreachable",
            r"\bE(CONNREFUSED|CONNRESET|HOSTUNREACH)",
        ],
    ),
    (LogClass::Timeout, &["timed out", "deadline exceeded", "i/o timeout", "Timeout(Exception|Error)", "ETIMEDOUT"]),
    (
        LogClass::IncompatibleData,
        &[
            "(column|relation|table) .{1,80} (does not|doesn't) exist",
            "(unknown|no such) (column|table)",
            r"\b(incompatible|corrupt)",
            "can't handle RDB format",
            "UnsupportedClassVersion",
            "exec format error",
        ],
    ),
    (
        LogClass::InvalidConfiguration,
        &[
            "(unknown|unrecogni[sz]ed|invalid|illegal|bad|missing|duplicate) (configuration |required )?\
             (directive|option|parameter|variable|keyword|entry|setting|command|flag|value for)",
            "environment variable.{0,60}(not set|not defined|required|missing)",
            "missing.{0,20}environment variable",
            r"(must be|is not) set\b",
            "flag provided but not defined",
            "ImproperlyConfigured",
            "could not resolve placeholder",
            "yaml: ",
        ],
    ),
    (
        LogClass::ProgramError,
        &[
            r"\b(Type|Name|Attribute|Reference|Syntax|Indentation|Key|Index|ZeroDivision|NoMethod|Recursion)Error\b",
            "(NullPointer|NullReference|IndexOutOfBounds|ClassCast)Exception",
            "StackOverflow",
            "call to (an )?undefined",
            "PHP parse error:",
            "uncaught error:",
            "runtime error:",
            "segmentation fault",
        ],
    ),
];

static PATTERNS: LazyLock<[(LogClass, Regex); PHRASES.len()]> =
    LazyLock::new(|| PHRASES.map(|(class, phrases)| (class, pattern(&format!("(?i){}", phrases.join("|"))))));

pub(crate) fn class_of(headline: &str) -> LogClass {
    let found = PATTERNS.iter().find(|(_, phrases)| phrases.is_match(headline.as_bytes()));
    found.map_or(LogClass::Other, |(class, _)| *class)
}
