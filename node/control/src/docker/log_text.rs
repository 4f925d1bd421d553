//! Reads a log that Docker sends with timestamps, without IO.
//!
//! Docker ends the stream of a log too early in some cases, for example when the container stops. The reader then asks again for
//! the lines since the last timestamp. So the reader always requests timestamps if it follows a log. This module removes them if the
//! user has not asked for them.
//!
//! Docker puts a timestamp before each message. A message is a line. If a line is longer than 16 KiB, Docker splits it into several
//! messages. Each message has its own frame. The log of a terminal has no frames, so a message ends there at the end of its line, or
//! after 16 KiB. All messages of a line have the time of the first one, and the other channel can write between them. So the times
//! grow only within a channel.
//!
//! The driver `local`, and the cache of remote drivers such as `syslog`, drop the `\n` of a split line. In the log of a terminal, such a
//! line ends with its `\r`, so a timestamp after a `\r` begins a new message there.
//!
//! When Docker starts a new log file while somebody follows the log, it sometimes sends the first messages of this file twice.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};

use bytes::{Buf as _, Bytes, BytesMut};
use host_controls::{Output, OutputChannel};

use super::frames::{OutputPiece, PIECE_BYTES_MAX};

/// Length at which Docker splits a line.
const MESSAGE_BYTES_MAX: usize = 16 * 1024;

/// Longest timestamp.
const TIME_BYTES_MAX: usize = 40;

/// Shortest timestamp: `2026-12-01T12:00:00Z`.
const TIME_BYTES_MIN: usize = 20;

/// Length of a timestamp with nanoseconds in UTC, as Docker writes it.
const DOCKER_TIME_BYTES: usize = 30;

/// Number of messages whose times are remembered, to recognise messages that Docker sends twice. Docker notices a new log file after a
/// few milliseconds, so it repeats only few messages.
const RECENT_MAX: usize = 4096;

/// A place in the log of one channel. Several messages can have the same time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct LogPosition {
    /// The time of the last message, as Docker writes it (RFC 3339). Empty before the first message.
    time: String,
    /// Number of messages with this time that were read.
    messages: usize,
}

/// The form of a log.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogFormat {
    pub(super) has_terminal: bool,
    /// Whether the lines keep their timestamps.
    pub(super) timestamps: bool,
    /// Whether the log driver drops the `\n` of a split line.
    pub(super) drops_line_ends: bool,
}

/// Removes timestamps, and messages that Docker has sent before.
#[derive(Debug)]
pub(super) struct LogText {
    format: LogFormat,
    /// Whether the current response can contain a message twice.
    pub(super) may_repeat: bool,
    /// The positions of standard output and of standard error.
    positions: [LogPosition; 2],
    /// Docker repeats the messages of a channel up to this position, so they are skipped. `None` if only new messages follow.
    known: [Option<LogPosition>; 2],
    /// Hashes of the channels and times of the last messages.
    recent: VecDeque<u64>,
    hasher: RandomState,
    /// Whether Docker has sent a message of its own after the last line, for example an error. If it cannot read the rest of the
    /// log, it repeats this error in each response.
    has_notice: bool,
    part: Part,
    /// The text that continues unless a timestamp follows its `\r`.
    interrupted: Option<Part>,
    /// The bytes of the current timestamp that have arrived.
    time: Vec<u8>,
    /// The last three bytes of the text of a terminal.
    last_bytes: [u8; 3],
    channel: OutputChannel,
    /// Whether the last byte of standard output and of standard error ended a line.
    at_line_start: [bool; 2],
    output: VecDeque<(OutputChannel, BytesMut)>,
}

/// The part of the log to which the next bytes belong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Text without timestamps.
    Plain,
    /// The timestamp of a message.
    Time,
    /// The text of a message.
    Text {
        /// Number of bytes that a terminal has written into this message.
        length: usize,
        /// Whether the message was read before.
        is_known: bool,
    },
}

impl LogText {
    pub(super) fn new(format: LogFormat) -> Self {
        Self {
            format,
            may_repeat: false,
            positions: Default::default(),
            known: Default::default(),
            recent: VecDeque::new(),
            hasher: RandomState::new(),
            has_notice: false,
            part: Part::Time,
            interrupted: None,
            time: Vec::new(),
            last_bytes: [0; 3],
            channel: OutputChannel::Stdout,
            at_line_start: [true; 2],
            output: VecDeque::new(),
        }
    }

    /// For a log that Docker sends without timestamps. Such a log cannot be resumed.
    pub(super) fn plain() -> Self {
        Self { part: Part::Plain, ..Self::new(LogFormat::default()) }
    }

    /// The positions of the last messages that were read.
    pub(super) fn positions(&self) -> &[LogPosition; 2] {
        &self.positions
    }

    /// Prepares for a new response of Docker, and returns the time at which it must begin: that of the last message, or of an
    /// older line that has not ended. Empty before the first message.
    pub(super) fn resume(&mut self) -> &str {
        self.end_message();
        self.known = self.positions.clone().map(Some);
        let times = self.positions.iter().map(|position| position.time.as_str());
        let open = times.clone().zip(self.at_line_start).filter(|(time, has_ended)| !has_ended && !time.is_empty());
        open.map(|(time, _)| time).min().or(times.max()).unwrap_or_default()
    }

    /// Reads the next piece of the log.
    pub(super) fn push(&mut self, piece: OutputPiece) {
        let OutputPiece { channel, bytes: mut input, begins_frame } = piece;
        if begins_frame && self.part != Part::Plain {
            self.end_message();
        }
        self.channel = channel;
        while !input.is_empty() {
            match self.part {
                Part::Plain => self.write(&std::mem::take(&mut input)),
                Part::Time => self.push_time(&mut input),
                Part::Text { length, is_known } => self.push_text(&mut input, length, is_known),
            }
        }
    }

    /// The next piece of output. The last piece may still grow, so it is returned only if it is full.
    pub(super) fn pop_complete(&mut self) -> Option<Output> {
        let is_full = self.output.front().is_some_and(|(_, text)| text.len() >= PIECE_BYTES_MAX);
        if is_full || self.output.len() >= 2 { self.pop() } else { None }
    }

    /// The next piece of output, even if it could still grow.
    pub(super) fn pop(&mut self) -> Option<Output> {
        let (channel, text) = self.output.pop_front()?;
        Some(Output { channel, bytes: text.freeze() })
    }

    /// Whether [`Self::pop`] has nothing to return.
    pub(super) fn is_empty(&self) -> bool {
        self.output.is_empty()
    }

    fn push_time(&mut self, input: &mut Bytes) {
        let is_part = |byte: &u8| byte.is_ascii_digit() || b"-+:.TZ".contains(byte);
        let length = input.iter().take_while(|byte| is_part(byte)).count().min(TIME_BYTES_MAX - self.time.len());
        self.time.extend_from_slice(&input.split_to(length));
        if input.is_empty() && self.time.len() < TIME_BYTES_MAX {
            return;
        }
        let is_time = input.first() == Some(&b' ') && self.time.len() >= TIME_BYTES_MIN && self.time[10] == b'T';
        match self.interrupted.take() {
            Some(text) if !is_time || self.time.len() != DOCKER_TIME_BYTES => {
                self.part = text;
                if !self.time.is_empty() {
                    *input = [&std::mem::take(&mut self.time)[..], input].concat().into();
                }
            }
            _ if is_time => {
                input.advance(1);
                self.begin_message();
            }
            // A message of Docker itself has no timestamp.
            _ => self.end_message_without_time(),
        }
    }

    /// Starts the text after a timestamp.
    fn begin_message(&mut self) {
        let time = std::str::from_utf8(&self.time).expect("a timestamp is ASCII");
        let channel = self.channel as usize;
        if self.known[channel].is_none() && self.is_sent_again(time) {
            self.known[channel] = Some(self.positions[channel].clone());
        }
        let is_known = match &mut self.known[channel] {
            None => false,
            Some(known) => match time.cmp(known.time.as_str()) {
                Ordering::Less => true,
                Ordering::Equal if known.messages > 0 => {
                    known.messages -= 1;
                    true
                }
                _ => {
                    self.known[channel] = None;
                    false
                }
            },
        };
        if !is_known {
            self.has_notice = false;
            if self.recent.len() == RECENT_MAX {
                self.recent.pop_front();
            }
            self.recent.push_back(self.hasher.hash_one((channel, time)));
            let position = &mut self.positions[channel];
            if position.time != time {
                time.clone_into(&mut position.time);
                position.messages = 0;
            }
            position.messages += 1;
            if self.format.timestamps && self.at_line_start[channel] {
                let time = std::mem::take(&mut self.time);
                self.write(&time);
                self.write(b" ");
            }
        }
        self.time.clear();
        self.part = Part::Text { length: 0, is_known };
    }

    /// Whether Docker has sent the message with this time before. Two different messages can have the same time if the clock is not
    /// exact, or if they are parts of one long line.
    fn is_sent_again(&self, time: &str) -> bool {
        let fraction = time.split_once('.').map_or("", |(_, fraction)| fraction);
        let is_exact = fraction.bytes().take_while(u8::is_ascii_digit).any(|digit| digit != b'0');
        let channel = self.channel as usize;
        self.may_repeat
            && is_exact
            && match time.cmp(self.positions[channel].time.as_str()) {
                Ordering::Less => self.recent.contains(&self.hasher.hash_one((channel, time))),
                Ordering::Equal => self.at_line_start[channel],
                Ordering::Greater => false,
            }
    }

    /// Begins a message without a timestamp. The bytes in `time` belong to its text.
    fn end_message_without_time(&mut self) {
        let text = std::mem::take(&mut self.time);
        let is_known = std::mem::replace(&mut self.has_notice, true) && self.known.iter().any(Option::is_some);
        if !is_known {
            self.write(&text);
        }
        self.part = Part::Text { length: 0, is_known };
    }

    fn end_message(&mut self) {
        self.interrupted = None;
        if !self.time.is_empty() {
            self.end_message_without_time();
        }
        self.part = Part::Time;
    }

    fn push_text(&mut self, input: &mut Bytes, mut length: usize, is_known: bool) {
        let end = if self.format.has_terminal { self.end_in_terminal(input, &mut length) } else { None };
        let text = input.split_to(end.unwrap_or(input.len()));
        if !is_known {
            self.write(&text);
        }
        let rest = Part::Text { length, is_known };
        self.part = if end.is_some() { Part::Time } else { rest };
        if end.is_some() && text.ends_with(b"\r") && length < MESSAGE_BYTES_MAX {
            self.interrupted = Some(rest);
        }
    }

    /// The end of the current message of a terminal, if `input` contains it. Adds the bytes before it to `length`.
    fn end_in_terminal(&mut self, input: &[u8], length: &mut usize) -> Option<usize> {
        for (at, &byte) in input.iter().enumerate() {
            let continues_character = byte & 0xc0 == 0x80;
            if *length >= MESSAGE_BYTES_MAX && !continues_character {
                return Some(at);
            }
            if byte == b'\n' {
                return Some(at + 1);
            }
            *length += 1;
            // If Docker splits a line within a character, its log file has U+FFFD for each byte of this character.
            self.last_bytes = [self.last_bytes[1], self.last_bytes[2], byte];
            if self.last_bytes == "\u{fffd}".as_bytes() {
                *length = length.saturating_sub(2);
            }
            if byte == b'\r' && self.format.drops_line_ends {
                return Some(at + 1);
            }
        }
        None
    }

    /// Adds text to the output of the current channel.
    fn write(&mut self, mut text: &[u8]) {
        if let Some(last) = text.last() {
            self.at_line_start[self.channel as usize] = *last == b'\n';
        }
        while !text.is_empty() {
            match self.output.back_mut() {
                Some((channel, output)) if *channel == self.channel && output.len() < PIECE_BYTES_MAX => {
                    let (now, later) = text.split_at(text.len().min(PIECE_BYTES_MAX - output.len()));
                    output.extend_from_slice(now);
                    text = later;
                }
                _ => self.output.push_back((self.channel, BytesMut::new())),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use OutputChannel::{Stderr, Stdout};

    /// A message with the time `second`, as the only message of a frame.
    fn message(channel: OutputChannel, second: u32, text: &str) -> OutputPiece {
        let bytes = format!("2026-12-01T12:00:{second:02}.000000000Z {text}").into();
        OutputPiece { channel, bytes, begins_frame: true }
    }

    /// All output, with adjacent pieces of the same channel joined.
    fn output(log: &mut LogText) -> Vec<(OutputChannel, String)> {
        let mut output: Vec<(OutputChannel, String)> = Vec::new();
        while let Some(Output { channel, bytes }) = log.pop() {
            assert!((1..=PIECE_BYTES_MAX).contains(&bytes.len()));
            let text = String::from_utf8(bytes.to_vec()).unwrap();
            match output.last_mut() {
                Some((last, before)) if *last == channel => before.push_str(&text),
                _ => output.push((channel, text)),
            }
        }
        output
    }

    #[test]
    fn timestamps_are_removed_or_kept_at_the_start_of_lines() {
        let messages = [
            message(Stdout, 1, "a\n"),
            message(Stdout, 2, "\n"),
            message(Stdout, 3, "a long "),
            message(Stderr, 3, "error\n"),
            message(Stdout, 4, "line\n"),
            OutputPiece { channel: Stderr, bytes: "2 errors\n".into(), begins_frame: true },
        ];
        let cases = [
            (false, ["a\n\na long ", "error\n", "line\n", "2 errors\n"]),
            (true, ["T1 a\nT2 \nT3 a long ", "T3 error\n", "line\n", "2 errors\n"]),
        ];
        for (timestamps, want) in cases {
            let want = want.map(|text| {
                (1..=4).fold(text.to_owned(), |text, second| {
                    text.replace(&format!("T{second}"), &format!("2026-12-01T12:00:0{second}.000000000Z"))
                })
            });
            for size in 1..50 {
                let mut log = LogText::new(LogFormat { has_terminal: false, timestamps, ..LogFormat::default() });
                for OutputPiece { channel, bytes, .. } in &messages {
                    for (index, part) in bytes.chunks(size).enumerate() {
                        let bytes = Bytes::copy_from_slice(part);
                        log.push(OutputPiece { channel: *channel, bytes, begins_frame: index == 0 });
                    }
                }
                let got = output(&mut log);
                let got: Vec<_> = got.iter().map(|(channel, text)| (*channel, text.as_str())).collect();
                let channels = [Stdout, Stderr, Stdout, Stderr];
                assert_eq!(got, Vec::from_iter(channels.into_iter().zip(want.iter().map(String::as_str))));
            }
        }
    }

    #[test]
    fn the_log_of_a_terminal_has_a_timestamp_per_line_and_per_16_kib() {
        let time = "2026-12-01T12:00:01.000000000Z ";
        let long = "x".repeat(MESSAGE_BYTES_MAX);
        let stream = format!("{time}a\r\n{time}2026 is\r\n{time}{long}{time}{long}{time}end\r\n{time}\r\n");
        for size in [1, 7, 1000, stream.len()] {
            let mut log = LogText::new(LogFormat { has_terminal: true, timestamps: false, ..LogFormat::default() });
            for part in stream.as_bytes().chunks(size) {
                let bytes = Bytes::copy_from_slice(part);
                log.push(OutputPiece { channel: Stdout, bytes, begins_frame: false });
            }
            assert_eq!(output(&mut log), [(Stdout, format!("a\r\n2026 is\r\n{long}{long}end\r\n\r\n"))], "{size}");
        }
    }

    #[test]
    fn a_resumed_log_continues_without_gap_and_without_repetition() {
        let messages = [(1, "a\n"), (2, "b\n"), (2, "c\n"), (2, "d\n"), (3, "e\n")];
        for read in 0..=messages.len() {
            let mut log = LogText::new(LogFormat::default());
            for (second, text) in &messages[..read] {
                log.push(message(Stdout, *second, text));
            }
            log.resume();
            // Docker repeats at least the messages that have the time of the last message.
            let since = read.checked_sub(1).map_or(0, |last| messages[last].0);
            for (second, text) in messages.iter().filter(|(second, _)| *second >= since) {
                log.push(message(Stdout, *second, text));
            }
            assert_eq!(output(&mut log), [(Stdout, "a\nb\nc\nd\ne\n".to_owned())], "after {read} messages");
        }
    }

    #[test]
    fn messages_that_docker_sends_twice_are_shown_once() {
        let message = |channel, nanoseconds: u32, text: &str| {
            let bytes = format!("2026-12-01T12:00:00.{nanoseconds:09}Z {text}").into();
            OutputPiece { channel, bytes, begins_frame: true }
        };
        let mut log = LogText { may_repeat: true, ..LogText::new(LogFormat::default()) };
        // Columns: channel; time; text. Standard output and standard error can be a little out of order.
        let messages = [
            (Stdout, 10, "a\n"),
            (Stdout, 20, "b\n"),
            (Stderr, 31, "c\n"),
            (Stdout, 30, "d\n"),
            (Stdout, 40, "e, which is "),
            (Stdout, 40, "long\n"),
            (Stdout, 20, "b\n"), // again
            (Stderr, 31, "c\n"),
            (Stdout, 30, "d\n"),
            (Stdout, 40, "e, which is "),
            (Stdout, 40, "long\n"),
            (Stdout, 50, "f\n"),
            (Stdout, 50, "f\n"), // again
            (Stdout, 60, "g\n"),
        ];
        for (channel, time, text) in messages {
            log.push(message(channel, time, text));
        }
        let text: String = output(&mut log).into_iter().map(|(_, text)| text).collect();
        assert_eq!(text, "a\nb\nc\nd\ne, which is long\nf\ng\n");
    }

    #[test]
    fn a_long_line_stays_whole_if_the_other_channel_writes_between_its_parts() {
        let messages =
            [(Stdout, 1, "a "), (Stderr, 2, "e\n"), (Stdout, 1, "b "), (Stderr, 3, "f\n"), (Stdout, 1, "c\n")];
        let time = |nanoseconds: u32| format!("2026-12-01T12:00:00.{nanoseconds:09}Z");
        let push = |log: &mut LogText, &(channel, at, text): &(_, u32, &str)| {
            log.push(OutputPiece { channel, bytes: format!("{} {text}", time(at)).into(), begins_frame: true });
        };
        for read in 0..=messages.len() {
            let mut log = LogText { may_repeat: true, ..LogText::new(LogFormat::default()) };
            messages[..read].iter().for_each(|message| push(&mut log, message));
            let since = log.resume().to_owned();
            messages.iter().skip_while(|(_, at, _)| time(*at) < since).for_each(|message| push(&mut log, message));
            let text: String = output(&mut log).into_iter().map(|(_, text)| text).collect();
            assert_eq!(text, "a e\nb f\nc\n", "resumed after {read} messages");
        }
    }

    #[test]
    fn the_long_line_of_a_terminal_can_be_split_within_a_character() {
        let time = "2026-12-01T12:00:01.000000000Z ";
        let text = "1".repeat(MESSAGE_BYTES_MAX - 1);
        let mut log = LogText::new(LogFormat { has_terminal: true, timestamps: false, ..LogFormat::default() });
        let bytes = format!("{time}{text}\u{fffd}{time}\u{fffd}{text}{time}end\r\n").into();
        log.push(OutputPiece { channel: Stdout, bytes, begins_frame: false });
        assert!(output(&mut log) == [(Stdout, format!("{text}\u{fffd}\u{fffd}{text}end\r\n"))]);
    }

    #[test]
    fn an_error_that_docker_repeats_in_each_response_is_shown_once() {
        let error = || OutputPiece { channel: Stderr, bytes: "Error grabbing logs\n".into(), begins_frame: true };
        let mut log = LogText::new(LogFormat::default());
        for response in [&[(1, "a\n"), (2, "b\n")][..], &[(2, "b\n")], &[(2, "b\n")], &[(2, "b\n"), (3, "c\n")]] {
            for (second, text) in response {
                log.push(message(Stdout, *second, text));
            }
            log.push(error());
            log.resume();
        }
        let notice = || (Stderr, "Error grabbing logs\n".to_owned());
        assert_eq!(output(&mut log), [(Stdout, "a\nb\n".to_owned()), notice(), (Stdout, "c\n".to_owned()), notice()]);
    }

    #[test]
    fn a_plain_log_is_passed_on_unchanged() {
        let mut log = LogText::plain();
        for (channel, text) in [(Stdout, "2026-12-01T12:00:00Z a\n"), (Stderr, "b"), (Stderr, "c\n")] {
            log.push(OutputPiece { channel, bytes: text.into(), begins_frame: true });
        }
        let want = [(Stdout, "2026-12-01T12:00:00Z a\n".to_owned()), (Stderr, "bc\n".to_owned())];
        assert_eq!(output(&mut log), want);
    }

    #[test]
    fn long_output_is_split_and_short_output_is_joined() {
        let mut log = LogText::new(LogFormat::default());
        log.push(message(Stdout, 1, "a\n"));
        assert_eq!(log.pop_complete(), None);
        log.push(message(Stdout, 2, &"x".repeat(2 * PIECE_BYTES_MAX)));
        assert_eq!(log.pop_complete().unwrap().bytes.len(), PIECE_BYTES_MAX);
        assert_eq!(log.pop_complete().unwrap().bytes.len(), PIECE_BYTES_MAX);
        assert_eq!(log.pop_complete(), None);
        assert_eq!(log.pop().unwrap().bytes.len(), 2);
        assert!(log.is_empty());
    }

    #[test]
    fn a_split_line_of_a_terminal_can_end_with_its_carriage_return() {
        let time = |second| format!("2026-12-01T12:00:0{second}.000000000Z ");
        // A progress bar has digits and a time after its carriage returns. It is split within a number.
        let bar = "\r2026-12-01T12:00:00Z 5%".to_owned() + &"\r123456".repeat(4000) + "\r";
        let (first, second) = bar.split_at(MESSAGE_BYTES_MAX);
        let sent = [time(1), first.into(), time(1), second.into(), time(2), "last\r\n".into()].concat();
        for piece_bytes in [1, 7, sent.len()] {
            let mut log = LogText::new(LogFormat { has_terminal: true, timestamps: false, drops_line_ends: true });
            for piece in sent.as_bytes().chunks(piece_bytes) {
                log.push(OutputPiece { channel: Stdout, bytes: Bytes::copy_from_slice(piece), begins_frame: false });
            }
            assert!(output(&mut log) == [(Stdout, format!("{bar}last\r\n"))], "pieces of {piece_bytes} bytes");
            assert_eq!(log.resume(), time(2).trim_end());
        }
    }
}
