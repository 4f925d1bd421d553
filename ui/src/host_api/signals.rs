//! Names of signals.

use host_controls::Signal;

use crate::http::error::{ApiError, bad_parameter};

/// Names of the signals 1 to 31 on Linux for x86 and ARM (signal(7)).
const NAMES: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM",
    "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO",
    "PWR", "SYS",
];

/// Number of the first real-time signal. The C library uses the signals 32 and 33 itself.
const RTMIN: u8 = 34;

/// The highest signal.
const MAX: u8 = 64;

/// Parses a number, or a name with or without `SIG`. Without a text, the result is `default`.
pub(crate) fn parse_signal(text: Option<&String>, default: Signal) -> Result<Signal, ApiError> {
    let Some(text) = text else { return Ok(default) };
    number(text)
        .filter(|number| (1..=MAX).contains(number))
        .map(Signal)
        .ok_or_else(|| bad_parameter("signal", text, "it is a name such as TERM, or a number from 1 to 64"))
}

fn number(text: &str) -> Option<u8> {
    let upper = text.to_ascii_uppercase();
    let name = upper.strip_prefix("SIG").unwrap_or(&upper);
    let offset = |start: &str| name.strip_prefix(start)?.parse::<u8>().ok().filter(|offset| *offset <= MAX - RTMIN);
    match NAMES.iter().position(|known| *known == name) {
        Some(index) => u8::try_from(index + 1).ok(),
        None if name == "RTMIN" => Some(RTMIN),
        None if name == "RTMAX" => Some(MAX),
        None => name.parse().ok().or_else(|| Some(RTMIN + offset("RTMIN+")?)).or_else(|| Some(MAX - offset("RTMAX-")?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_have_names_and_numbers() {
        let cases = [
            ("TERM", Some(15)),
            ("SIGKILL", Some(9)),
            ("sighup", Some(1)),
            ("9", Some(9)),
            ("SYS", Some(31)),
            ("RTMIN", Some(34)),
            ("SIGRTMIN+3", Some(37)),
            ("RTMAX-1", Some(63)),
            ("64", Some(64)),
            ("0", None),
            ("65", None),
            ("RTMIN+200", None),
            ("", None),
            ("SIG", None),
            ("-9", None),
        ];
        for (text, want) in cases {
            let got = parse_signal(Some(&text.to_owned()), Signal(15)).ok();
            assert_eq!(got, want.map(Signal), "{text:?}");
        }
        assert_eq!(parse_signal(None, Signal(15)), Ok(Signal(15)));
    }
}
