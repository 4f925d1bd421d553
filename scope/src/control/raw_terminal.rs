//! Switches the terminal of this program to raw mode, in which each key goes to the program in a container.

use std::io::{self, Write as _};

use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};

/// Undoes what an interrupted program may have changed: main screen, no mouse events, no bracketed paste, visible
/// cursor, default colors (<https://invisible-island.net/xterm/ctlseqs/ctlseqs.html>).
const UNDO: &[u8] = b"\x1b[?1047l\x1b[?1000l\x1b[?1002l\x1b[?1003l\x1b[?1006l\x1b[?2004l\x1b[?25h\x1b[0m\r\n";

/// The terminal on standard input in raw mode. Dropping it restores the earlier mode.
#[derive(Debug)]
pub(crate) struct RawTerminal {
    before: Termios,
    /// Whether the program has ended in an orderly way, so that it has restored the screen itself.
    has_ended: bool,
}

impl RawTerminal {
    /// Enters raw mode.
    ///
    /// # Errors
    /// If standard input is no terminal.
    pub(crate) fn enter() -> io::Result<Self> {
        let before = tcgetattr(io::stdin())?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw)?;
        Ok(Self { before, has_ended: false })
    }

    /// Leaves raw mode after the program in the container has ended in an orderly way.
    pub(crate) fn leave(mut self) {
        self.has_ended = true;
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        // If an error occurs, the terminal has been closed.
        if !self.has_ended {
            let mut stdout = io::stdout();
            let _ = stdout.write_all(UNDO).and_then(|()| stdout.flush());
        }
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

/// Columns and rows of the terminal on standard output. `None` if it is no terminal, or does not know its size.
pub(crate) fn size() -> Option<(u16, u16)> {
    let size = tcgetwinsize(io::stdout()).ok()?;
    (size.ws_col > 0 && size.ws_row > 0).then_some((size.ws_col, size.ws_row))
}
