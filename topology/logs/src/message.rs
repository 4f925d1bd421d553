//! Joins lines to messages.

use jiff::Timestamp;
use topology::model::kind::Kind;

use crate::class::class_of;
use crate::record::Record;
use crate::{Level, Line, Outline, Outliner, Part};

/// A line with those that continue it.
#[derive(Debug)]
pub(crate) struct Message<'a> {
    pub(crate) level: Option<Level>,
    /// The line with the exception that says the most, or its first line.
    pub(crate) main_line: &'a Line,
    pub(crate) lines: Vec<&'a Line>,
    pub(crate) has_trace: bool,
}

/// The messages of a log, in the order of their beginnings.
pub(crate) fn messages(lines: &[Line]) -> Vec<Message<'_>> {
    let mut outliner = Outliner::default();
    let mut messages: Vec<Message<'_>> = Vec::new();
    let mut last_of_channel = [0; 2];
    for line in lines {
        let Outline { level, part } = outliner.outline(line);
        let last = &mut last_of_channel[usize::from(line.is_stderr)];
        if part == Part::Start {
            *last = messages.len();
            messages.push(Message { level, main_line: line, lines: Vec::new(), has_trace: false });
        }
        let message = &mut messages[*last];
        message.lines.push(line);
        message.has_trace |= part == Part::Frame && !line.text.is_empty();
        // Programs often wrap a precise exception in one of their own, and Python prints that one last.
        let says_as_much = || message.lines.len() == 2 || names_cause(line) || !names_cause(message.main_line);
        if (part == Part::Exception && says_as_much()) || message.main_line.text.trim().is_empty() {
            message.main_line = line;
        }
    }
    messages
}

fn names_cause(line: &Line) -> bool {
    !matches!(class_of(&line.text), Kind::Other | Kind::ProgramError)
}

impl Message<'_> {
    pub(crate) fn time(&self) -> Timestamp {
        self.main_line.time
    }

    /// Whether its level is below that of a warning.
    pub(crate) fn is_routine(&self) -> bool {
        self.level.is_some_and(|level| level < Level::Warning)
    }

    /// The text of the main line. For JSON and logfmt, it consists of the fields with the message and the error.
    pub(crate) fn headline(&self) -> String {
        let Record { message, error, .. } = Record::of(self.main_line.text.trim());
        let message = main_text(&message);
        match error.map(|error| main_text(&error)) {
            Some(error) if error.contains(&message) || message == self.main_line.text.trim() => error,
            Some(error) if !message.contains(&error) => format!("{message}: {error}"),
            _ => message,
        }
    }
}

/// The main line of a field, which can contain a whole stack trace.
fn main_text(field: &str) -> String {
    let lines: Vec<Line> = field.lines().map(|text| Line { text: text.to_owned(), ..Line::default() }).collect();
    messages(&lines).first().map_or_default(|message| message.main_line.text.trim().to_owned())
}
