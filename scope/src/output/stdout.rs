//! Prints to standard output, which the reader may close early.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};

use anyhow::{Context, Result};
use api::printable::escaped;

/// Prints an error, a warning or progress to standard error. If that is closed, nobody needs the text.
pub(crate) fn print_notice(text: &str) {
    // The whole text is one write. `podman logs --tail` omits text if a container has written a line in pieces.
    let _ = io::stderr().write_all(format!("{}\n", api::printable::escaped_lines(text)).as_bytes());
}

/// Prints a line, which may contain text of other hosts. A closed pipe (`scope status | head -1`) is no error. `println!`
/// would panic on a closed pipe and end the peer.
pub(crate) fn print_line(line: impl Display) -> Result<()> {
    print_line_if_read(line).map(drop)
}

/// Like [`print_line`], for output without an end. Returns `false` if the reader has closed the pipe.
pub(crate) fn print_line_if_read(line: impl Display) -> Result<bool> {
    write(&mut io::stdout().lock(), &line).context("cannot write to standard output")
}

/// Prints a document as it is. The caller knows that it has no control characters. A closed pipe is no error.
pub(crate) fn print_bytes(document: &[u8]) -> Result<()> {
    match io::stdout().write_all(document).and_then(|()| io::stdout().flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written.context("cannot write to standard output"),
    }
}

fn write(to: &mut impl Write, line: &impl Display) -> io::Result<bool> {
    match writeln!(to, "{}", escaped(&line.to_string())).and_then(|()| to.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        written => written.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_pipe_is_no_error_but_a_full_disk_is() {
        let (reader, mut closed) = io::pipe().expect("a pipe");
        drop(reader);
        assert!(!write(&mut closed, &"line").expect("a closed pipe is no error"));
        let mut full = std::fs::File::options().write(true).open("/dev/full").expect("Linux always has it");
        assert_eq!(write(&mut full, &"line").expect_err("the disk is full").kind(), ErrorKind::StorageFull);
        let mut text = Vec::new();
        write(&mut text, &"line").expect("memory is writable");
        assert_eq!(text, b"line\n");
    }

    #[test]
    fn text_of_other_hosts_cannot_control_the_terminal() {
        let mut text = Vec::new();
        write(&mut text, &"a\u{1b}[2J\n\u{202e}").expect("memory is writable");
        assert_eq!(text, b"a\\u001b[2J\\u000a\\u202e\n");
    }
}
