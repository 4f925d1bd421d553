//! Decodes the format in which Docker sends the output of a program. Peers send logs in the same format.
//!
//! A program without a terminal has two outputs: standard output and standard error. Docker sends each piece of output in a
//! frame: a byte for the channel, three zero bytes, the length in four bytes, and the piece. The output of a terminal has no
//! frames, because it is a single stream.
//!
//! A length can be up to 4 GiB. So the decoder does not wait for whole frames: it returns each part of a frame when it arrives.

use std::io;

use bytes::{Buf as _, Bytes};
use host_controls::OutputChannel;

/// Maximum number of bytes in a piece of output.
pub(super) const PIECE_BYTES_MAX: usize = 64 * 1024;

const HEADER_BYTES: usize = 8;

/// Splits the bytes of one connection into pieces.
#[derive(Debug)]
pub struct OutputDecoder {
    /// `None` for the output of a terminal.
    frames: Option<FrameDecoder>,
}

/// Splits a stream of frames.
#[derive(Debug, Default)]
struct FrameDecoder {
    header: [u8; HEADER_BYTES],
    /// Number of bytes of `header` that have arrived.
    header_bytes: usize,
    /// Number of bytes of the frame that have not arrived.
    left: usize,
    /// Whether the next byte is the first one after the header.
    is_new: bool,
}

/// A part of the output.
#[derive(Debug, PartialEq, Eq)]
pub struct OutputPiece {
    /// Whether the program has written it to standard output or standard error.
    pub channel: OutputChannel,
    /// At most 64 KiB.
    pub bytes: Bytes,
    /// Whether this is the first piece of a frame. Always false for the output of a terminal.
    pub begins_frame: bool,
}

impl OutputDecoder {
    /// `has_terminal` says whether the program has a terminal.
    #[must_use]
    pub fn new(has_terminal: bool) -> Self {
        Self { frames: (!has_terminal).then(FrameDecoder::default) }
    }

    /// Removes the next piece from `input`. `None` if `input` is used up.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the format is unknown.
    pub fn next(&mut self, input: &mut Bytes) -> io::Result<Option<OutputPiece>> {
        match &mut self.frames {
            Some(frames) => frames.next(input),
            None if input.is_empty() => Ok(None),
            None => {
                let bytes = input.split_to(input.len().min(PIECE_BYTES_MAX));
                Ok(Some(OutputPiece { channel: OutputChannel::Stdout, bytes, begins_frame: false }))
            }
        }
    }

    /// Checks that the stream may end here.
    pub(super) fn end(&self) -> io::Result<()> {
        match &self.frames {
            Some(frames) if frames.left > 0 || !matches!(frames.header_bytes, 0 | HEADER_BYTES) => {
                Err(io::Error::new(io::ErrorKind::UnexpectedEof, "Docker closed the connection too early"))
            }
            _ => Ok(()),
        }
    }
}

impl FrameDecoder {
    fn next(&mut self, input: &mut Bytes) -> io::Result<Option<OutputPiece>> {
        while self.left == 0 {
            if self.header_bytes == HEADER_BYTES {
                self.header_bytes = 0;
            }
            let missing = &mut self.header[self.header_bytes..];
            let length = missing.len().min(input.len());
            input.copy_to_slice(&mut missing[..length]);
            self.header_bytes += length;
            if self.header_bytes < HEADER_BYTES {
                return Ok(None);
            }
            self.channel()?;
            let [_, _, _, _, length @ ..] = self.header;
            self.left = usize::try_from(u32::from_be_bytes(length)).unwrap_or(usize::MAX);
            self.is_new = true;
        }
        if input.is_empty() {
            return Ok(None);
        }
        let bytes = input.split_to(self.left.min(input.len()).min(PIECE_BYTES_MAX));
        self.left -= bytes.len();
        Ok(Some(OutputPiece { channel: self.channel()?, bytes, begins_frame: std::mem::take(&mut self.is_new) }))
    }

    fn channel(&self) -> io::Result<OutputChannel> {
        match self.header {
            [0 | 1, 0, 0, 0, ..] => Ok(OutputChannel::Stdout),
            // 3 is an error message of Docker itself. It counts as standard error, so that people see it.
            [2 | 3, 0, 0, 0, ..] => Ok(OutputChannel::Stderr),
            header => {
                let reason = format!("the output has an unknown format, which begins with {header:02x?}");
                Err(io::Error::new(io::ErrorKind::InvalidData, reason))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use OutputChannel::{Stderr, Stdout};

    /// A frame as Docker sends it.
    fn frame(channel: u8, text: &str) -> Vec<u8> {
        let length = u32::try_from(text.len()).unwrap().to_be_bytes();
        [&[channel, 0, 0, 0], &length[..], text.as_bytes()].concat()
    }

    /// The output in `chunks`. Adjacent pieces of the same frame are joined.
    fn decode(decoder: &mut OutputDecoder, chunks: &[&[u8]]) -> io::Result<Vec<(OutputChannel, String)>> {
        let mut output: Vec<(OutputChannel, String)> = Vec::new();
        for chunk in chunks {
            let mut input = Bytes::copy_from_slice(chunk);
            while let Some(piece) = decoder.next(&mut input)? {
                assert!(piece.bytes.len() <= PIECE_BYTES_MAX);
                if piece.begins_frame || output.is_empty() {
                    output.push((piece.channel, String::new()));
                }
                output.last_mut().unwrap().1.push_str(&String::from_utf8_lossy(&piece.bytes));
            }
            assert!(input.is_empty());
        }
        Ok(output)
    }

    #[test]
    fn frames_are_found_however_the_bytes_are_split() {
        let stream =
            [frame(1, "out\n"), frame(2, ""), frame(2, "err\n"), frame(3, "Docker failed"), frame(0, "x")].concat();
        let want = [(Stdout, "out\n"), (Stderr, "err\n"), (Stderr, "Docker failed"), (Stdout, "x")];
        for size in 1..=stream.len() {
            let mut decoder = OutputDecoder::new(false);
            let chunks: Vec<&[u8]> = stream.chunks(size).collect();
            let got = decode(&mut decoder, &chunks).unwrap();
            let got: Vec<_> = got.iter().map(|(channel, text)| (*channel, text.as_str())).collect();
            assert_eq!(got, want, "in pieces of {size} bytes");
            decoder.end().unwrap();
        }
    }

    #[test]
    fn the_output_of_a_terminal_is_never_taken_for_a_frame() {
        // After these bytes, a client that guesses whether there are frames would wait for a frame of 4 GiB.
        let hostile: &[u8] = b"\x01\0\0\0\xff\xff\xff\xffhello\x02\0\0\0";
        let mut decoder = OutputDecoder::new(true);
        let got = decode(&mut decoder, &[hostile]).unwrap();
        assert_eq!(got, [(Stdout, String::from_utf8_lossy(hostile).into_owned())]);
        decoder.end().unwrap();
    }

    #[test]
    fn a_frame_of_4_gib_arrives_in_small_pieces() {
        let mut decoder = OutputDecoder::new(false);
        let mut input = Bytes::from_static(b"\x01\0\0\0\xff\xff\xff\xff");
        assert_eq!(decoder.next(&mut input).unwrap(), None);
        let chunk = Bytes::from(vec![b'x'; 1024 * 1024]);
        for _ in 0..100 {
            let mut input = chunk.clone();
            while let Some(piece) = decoder.next(&mut input).unwrap() {
                assert!((1..=PIECE_BYTES_MAX).contains(&piece.bytes.len()));
            }
        }
        assert!(decoder.end().is_err());
    }

    #[test]
    fn a_stream_with_an_unknown_format_or_an_early_end_is_an_error() {
        for stream in [b"\x04\0\0\0\0\0\0\x01x", b"\x01\0\x01\0\0\0\0\x01x", b"HTTP/1.1 "] {
            let refused = decode(&mut OutputDecoder::new(false), &[stream]).unwrap_err();
            assert_eq!(refused.kind(), io::ErrorKind::InvalidData, "{stream:?}");
        }
        for early_end in [&b"\x01\0\0"[..], b"\x01\0\0\0\0\0\0\x02x"] {
            let mut decoder = OutputDecoder::new(false);
            decode(&mut decoder, &[early_end]).unwrap();
            assert_eq!(decoder.end().unwrap_err().kind(), io::ErrorKind::UnexpectedEof, "{early_end:?}");
        }
    }
}
