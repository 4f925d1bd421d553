//! Reads the log format of the Container Runtime Interface, without IO.
//!
//! Each line is `TIME CHANNEL TAG TEXT`, for example `2026-12-01T12:00:00.5Z stderr F out of memory`. The runtime splits long lines.
//! All parts but the last one have the tag `P`.

use bytes::{Bytes, BytesMut};
use host_controls::{Output, OutputChannel};
use jiff::Timestamp;

/// Number of spaces before the text of a line.
const HEADER_SPACES: usize = 3;

/// Maximum length of the part before the text of a line. The usual length is 43 bytes.
const HEADER_BYTES_MAX: usize = 128;

/// Removes what the runtime has added to the lines.
#[derive(Debug)]
pub(super) struct CriLogText {
    /// Lines before this time are skipped. `None` after the first later line, because lines are ordered by time.
    since: Option<Timestamp>,
    /// Whether the lines keep their times.
    timestamps: bool,
    /// The start of the current line, up to its text.
    header: Vec<u8>,
    /// The current line. `None` until its text begins.
    line: Option<LogLine>,
    /// Whether the last byte of standard output and of standard error ended a line.
    at_line_start: [bool; 2],
}

/// A line whose text is read.
#[derive(Clone, Copy, Debug)]
struct LogLine {
    channel: OutputChannel,
    /// Whether the next line continues this one.
    is_part: bool,
    is_skipped: bool,
}

impl CriLogText {
    /// `since` is in seconds since 1970. 0 means all lines.
    pub(super) fn new(since: i64, timestamps: bool) -> Self {
        let since = Timestamp::from_second(since).ok().filter(|since| *since > Timestamp::UNIX_EPOCH);
        Self { since, timestamps, header: Vec::new(), line: None, at_line_start: [true; 2] }
    }

    /// Reads the next bytes of the log. Returns the output that they contain. The output is at most [`HEADER_BYTES_MAX`] bytes
    /// longer than the input.
    pub(super) fn read(&mut self, mut input: &[u8]) -> Vec<Output> {
        let mut output = LogOutput::default();
        while !input.is_empty() {
            let Some(line) = self.line else {
                self.read_header(&mut input, &mut output);
                continue;
            };
            let (text, rest) = match input.iter().position(|byte| *byte == b'\n') {
                None => (input, &[][..]),
                Some(end) => {
                    self.line = None;
                    (&input[..end + usize::from(!line.is_part)], &input[end + 1..])
                }
            };
            if !line.is_skipped {
                self.write(line.channel, text, &mut output);
            }
            input = rest;
        }
        output.0.into_iter().map(|(channel, text)| Output { channel, bytes: Bytes::from(text) }).collect()
    }

    fn read_header(&mut self, input: &mut &[u8], output: &mut LogOutput) {
        while let Some((byte, rest)) = input.split_first() {
            if *byte == b'\n' || self.header.len() == HEADER_BYTES_MAX {
                // The line has another format, so it is shown as it is.
                self.line = Some(LogLine { channel: OutputChannel::Stdout, is_part: false, is_skipped: false });
                let header = std::mem::take(&mut self.header);
                return self.write(OutputChannel::Stdout, &header, output);
            }
            self.header.push(*byte);
            *input = rest;
            if *byte == b' ' && self.header.iter().filter(|byte| **byte == b' ').count() == HEADER_SPACES {
                return self.begin_text(output);
            }
        }
    }

    fn begin_text(&mut self, output: &mut LogOutput) {
        let header = std::mem::take(&mut self.header);
        let mut fields = header.split(|byte| *byte == b' ');
        let mut field = || fields.next().unwrap_or_default();
        let time = field();
        let channel = field();
        let tags = field();
        let channel = if channel == b"stderr" { OutputChannel::Stderr } else { OutputChannel::Stdout };
        let at = || std::str::from_utf8(time).ok()?.parse::<Timestamp>().ok();
        let is_skipped = self.since.is_some_and(|since| at().is_some_and(|at| at < since));
        if !is_skipped {
            self.since = None;
            if self.timestamps && self.at_line_start[channel as usize] {
                self.write(channel, &[time, b" "].concat(), output);
            }
        }
        self.line = Some(LogLine { channel, is_part: tags.starts_with(b"P"), is_skipped });
    }

    fn write(&mut self, channel: OutputChannel, text: &[u8], output: &mut LogOutput) {
        if let Some(last) = text.last() {
            self.at_line_start[channel as usize] = *last == b'\n';
            output.write(channel, text);
        }
    }
}

/// Output in the order of the log. Adjacent pieces have different channels.
#[derive(Debug, Default)]
struct LogOutput(Vec<(OutputChannel, BytesMut)>);

impl LogOutput {
    fn write(&mut self, channel: OutputChannel, text: &[u8]) {
        match self.0.last_mut() {
            Some((last, output)) if *last == channel => output.extend_from_slice(text),
            _ => self.0.push((channel, text.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use OutputChannel::{Stderr, Stdout};

    const LOG: &str = "2026-12-01T12:00:01.000000001Z stdout F one\n\
                       2026-12-01T12:00:02.000000001Z stdout P a long \n\
                       2026-12-01T12:00:02.000000002Z stderr F error\n\
                       2026-12-01T13:00:03.000000001+01:00 stdout F:x line\n\
                       2026-12-01T12:00:04.000000001Z stdout F \n\
                       another format\n\
                       2026-12-01T12:00:05.000000001Z stderr F a  b";

    /// The output of [`LOG`], read in pieces of `size` bytes.
    fn read(mut text: CriLogText, size: usize) -> Vec<(OutputChannel, String)> {
        let mut output: Vec<(OutputChannel, String)> = Vec::new();
        for piece in LOG.as_bytes().chunks(size).flat_map(|bytes| text.read(bytes)) {
            let text = String::from_utf8(piece.bytes.to_vec()).unwrap();
            match output.last_mut() {
                Some((last, before)) if *last == piece.channel => before.push_str(&text),
                _ => output.push((piece.channel, text)),
            }
        }
        output
    }

    #[test]
    fn lines_have_a_channel_and_their_parts_are_joined() {
        let want =
            [(Stdout, "one\na long "), (Stderr, "error\n"), (Stdout, "line\n\nanother format\n"), (Stderr, "a  b")];
        for size in 1..=LOG.len() {
            let got = read(CriLogText::new(0, false), size);
            let got: Vec<_> = got.iter().map(|(channel, text)| (*channel, text.as_str())).collect();
            assert_eq!(got, want, "in pieces of {size} bytes");
        }
    }

    #[test]
    fn old_lines_are_skipped_and_each_whole_line_has_its_time() {
        let since = "2026-12-01T12:00:02Z".parse::<Timestamp>().unwrap().as_second();
        for size in 1..=LOG.len() {
            let got = read(CriLogText::new(since, true), size);
            assert_eq!(
                got[0],
                (Stdout, "2026-12-01T12:00:02.000000001Z a long ".to_owned()),
                "in pieces of {size} bytes"
            );
            assert_eq!(got[1], (Stderr, "2026-12-01T12:00:02.000000002Z error\n".to_owned()));
            assert!(got[2].1.starts_with("line\n2026-12-01T12:00:04"), "{got:?}");
        }
    }
}
