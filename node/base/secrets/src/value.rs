//! Finds where the value of a name begins and ends.
//!
//! If the name follows a separator of a list, the value ends at the next separator. In `a=1;password=x y;b=2` the password ends
//! at `;`, in `?password=x&b=2` it ends at `&`. Other values end as follows:
//! - A value in quotes ends at the closing quote.
//! - Without a separator, a value ends at the next space.
//! - A value in an argument such as `--env=PASSWORD=x y` ends with the argument.
//! - A value after `name: ` ends with its line. Further lines belong to the value if they are indented more than the name, as
//!   in YAML.

use std::ops::Range;

use super::{ARGUMENT_END, Scanner, is_blank, is_quote, is_space};

/// Maximum number of bytes of an indentation that are read.
const INDENTATION_MAX: usize = 64;

/// How a value follows its name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    /// `name=value`
    Equals,
    /// `name: value` or `"name":"value"`
    Colon,
    /// `name:value`, which may also be an image and its tag, or a host and its port.
    TightColon,
    /// `name value`
    Space,
}

/// The place of a value, and what surrounds it.
#[derive(Clone, Copy)]
pub(super) struct ValueStart {
    /// The start of the name.
    pub(super) name_at: usize,
    pub(super) at: usize,
    pub(super) link: Link,
    /// The separator before the name. It decides which character ends the value.
    pub(super) opener: u8,
}

/// The argument of a command line that contains the current word.
#[derive(Clone, Copy, Default)]
pub(super) struct Argument {
    /// Number of bytes that were read.
    read: usize,
    /// Start of the argument. 0 before the second argument, and in a text that is no command line.
    start: usize,
    /// Whether the argument has a space before the current word.
    has_space: bool,
    /// Number of `=` in the argument before the current word.
    equals: usize,
}

impl Argument {
    /// Reads `text` up to the word at `at`. Each call needs a later word than the call before.
    pub(super) fn read_to(&mut self, at: usize, text: &[u8]) {
        for (offset, byte) in text[self.read..at].iter().enumerate() {
            if *byte == ARGUMENT_END {
                (self.start, self.has_space, self.equals) = (self.read + offset + 1, false, 0);
            }
            self.has_space |= is_space(*byte);
            self.equals += usize::from(*byte == b'=');
        }
        self.read = at;
    }

    /// Whether the current word is the name of the argument, as in `--auth=x`, or follows that name, as in `--env=AUTH=x`.
    pub(super) fn is_at_name(self) -> bool {
        self.equals <= 1
    }

    /// Whether the argument is a script, as in `sh -c 'PASSWORD=x command'`.
    fn is_script(self, text: &[u8]) -> bool {
        /// Maximum length of a flag such as `-lc`, with the NUL before it.
        const FLAG_BYTES_MAX: usize = 5;
        let before = &text[..self.start.saturating_sub(1)];
        let before = &before[before.len().saturating_sub(FLAG_BYTES_MAX)..];
        let flag = before.rsplit(|byte| *byte == ARGUMENT_END).next().unwrap_or_default();
        flag.starts_with(b"-") && flag.ends_with(b"c") && flag.len() < FLAG_BYTES_MAX
    }
}

impl Scanner<'_> {
    /// The start of the value that belongs to the name at `start..end`.
    pub(super) fn value_start(&self, start: usize, end: usize) -> Option<ValueStart> {
        let mut opener = self.opener(start);
        let mut at = end;
        let closing_quote = self.end(end, |byte| byte != b'\\');
        if is_quote(opener) && self.byte(closing_quote) == opener {
            at = closing_quote + 1;
            opener = b','; // A quoted name is a key of JSON or of a similar list.
        }
        if self.byte(at) == b']' && self.byte(self.end(at + 1, |byte| !is_blank(byte))) == b'=' {
            at += 1; // `[password] => x` in a dump of PHP, and `user[password]=x` in a form.
            opener = b' ';
        }
        let after_space = self.end(at, |byte| !is_blank(byte));
        let has_space = after_space > at;
        let next = after_space + 1;
        let (link, at) = match self.byte(after_space) {
            b'=' if self.byte(next) == b'>' => (Link::Equals, self.end(next + 1, |byte| !is_blank(byte))),
            b'=' if has_space => (Link::Equals, self.end(next, |byte| !is_blank(byte))),
            b'=' => (Link::Equals, next),
            b':' if self.byte(next) == b':' => return None, // `module::name`
            b':' => match self.end(next, |byte| !is_blank(byte) && byte != b'\r') {
                line_end if self.byte(line_end) == b'\n' => (Link::Colon, self.value_on_next_line(start, line_end)?),
                value if value > next || opener == b',' || opener == b'{' => (Link::Colon, value),
                value => (Link::TightColon, value),
            },
            b'>' if opener == b'<' => (Link::Equals, next), // `<password>x</password>`
            ARGUMENT_END if !has_space => (Link::Space, next),
            _ if has_space => (Link::Space, after_space),
            _ => return None,
        };
        (at < self.text.len()).then_some(ValueStart { name_at: start, at, link, opener })
    }

    /// The separator before the name at `start`.
    fn opener(&self, start: usize) -> u8 {
        let blanks = self.text.as_bytes()[..start].iter().rev().take_while(|byte| is_blank(**byte)).count();
        let line_start = start - self.margin(start).len();
        match self.before(start - blanks) {
            list @ (b',' | b'{') => list,
            _ if is_quote(self.before(start)) => self.before(start),
            _ if self.before(line_start) == b'\n' => b'\n',
            // The name is in the first line of a text with several lines.
            _ if line_start == 0 && self.find(start, |byte| byte == b'\n').is_some() => b'\n',
            _ if self.before(start).is_ascii() => self.before(start),
            // The last byte of a longer character is no separator. A value must not end at the same byte in another character.
            _ => b' ',
        }
    }

    /// The blanks, list marks and quotes directly before the name at `start`. At the start of a line, these are its
    /// indentation.
    fn margin(&self, start: usize) -> &[u8] {
        let before = &self.text.as_bytes()[..start];
        let is_margin = |byte: &&u8| is_blank(**byte) || **byte == b'-' || is_quote(**byte);
        &before[start - before.iter().rev().take(INDENTATION_MAX).take_while(is_margin).count()..]
    }

    /// The start of a value that begins on the line after its name, as in YAML and JSON. `line_end` is the end of the name's
    /// line. `None` if the next line is not a part of the value, or contains names of its own.
    fn value_on_next_line(&self, name_at: usize, line_end: usize) -> Option<usize> {
        let at = self.next_line_of_value(name_at, line_end)?;
        let word = self.word_from(self.after_quote(self.end(at, |byte| !is_blank(byte) && byte != b'-')));
        let after_word = self.after_quote(word.end);
        let has_name = self.byte(after_word) == b':' && is_space(self.byte(after_word + 1));
        (!has_name).then_some(at)
    }

    /// The start of the text on the next line that is not empty. `None` if this line does not belong to the value of the name
    /// at `name_at`, because it is not indented more than the name. `line_end` is the end of a line.
    fn next_line_of_value(&self, name_at: usize, line_end: usize) -> Option<usize> {
        let at = self.end(line_end, |byte| !is_space(byte));
        let indentation = self.text.as_bytes()[..at].iter().rev().take_while(|byte| is_blank(**byte)).count();
        let of_name = self.margin(name_at).iter().filter(|byte| !is_quote(**byte)).count();
        let is_item = indentation == of_name && self.text[at..].starts_with("- ");
        (self.byte(at) != ARGUMENT_END && (indentation > of_name || is_item)).then_some(at)
    }

    /// The whole value. `None` if it is an object, whose members have their own names.
    pub(super) fn value_range(&self, value: ValueStart) -> Option<Range<usize>> {
        let ValueStart { at, link, opener, .. } = value;
        if let Some(range) = self.quoted(value) {
            return Some(range);
        }
        match self.byte(at) {
            b'{' if link != Link::Space && !self.is_rest_of_argument(value) => None,
            b'[' if link == Link::Colon => Some(at..self.end(at, |byte| matches!(byte, b']' | ARGUMENT_END))),
            _ if link == Link::Colon && (!is_list(opener) || self.is_block(at)) => Some(at..self.end_of_lines(value)),
            _ => Some(at..self.end_of_value(value)),
        }
    }

    /// Whether the value at `at` is a block of YAML, which begins with a line like `|` or `>-`.
    fn is_block(&self, at: usize) -> bool {
        let after_mark = self.end(at + 1, |byte| !matches!(byte, b'+' | b'-' | b'0'..=b'9'));
        matches!(self.byte(at), b'|' | b'>') && is_space(self.byte(after_mark))
    }

    /// The end of a value that is neither in quotes nor in YAML.
    fn end_of_value(&self, value: ValueStart) -> usize {
        let ValueStart { at, link, opener, .. } = value;
        if self.is_rest_of_argument(value) || (link == Link::Space && self.byte(at - 1) == ARGUMENT_END) {
            return self.end(at, |byte| byte == ARGUMENT_END);
        }
        let has_spaces = link == Link::Colon || self.is_in_first_word(link);
        let ends = |byte: u8| match opener {
            _ if byte == ARGUMENT_END => true,
            b'?' | b'&' => is_quote(byte) || matches!(byte, b'&' | b'#') || (is_space(byte) && !has_spaces),
            b';' => is_quote(byte) || matches!(byte, b';' | b'\n'),
            b',' | b'{' => is_quote(byte) || matches!(byte, b',' | b'}' | b'\n') || (is_space(byte) && !has_spaces),
            b'<' => byte == b'<',
            _ if link == Link::Space => is_space(byte) || byte == opener,
            b'\n' if !self.argument.is_script(self.text.as_bytes()) => byte == b'\n',
            _ if is_quote(opener) => byte == opener,
            _ => is_space(byte),
        };
        let mut end = self.end(at, ends);
        // A space or line end after a backslash belongs to the value, as in `a\ b` in a shell.
        while is_space(self.byte(end)) && self.before(end) == b'\\' {
            end = self.end(end + 1, ends);
        }
        end
    }

    /// The end of a value in YAML, or in a similar text. The value ends at the end of its first line or of a later line.
    fn end_of_lines(&self, value: ValueStart) -> usize {
        let is_in_quotes = is_quote(value.opener);
        let ends = |byte: u8| matches!(byte, b'\n' | ARGUMENT_END) || (is_in_quotes && byte == value.opener);
        let mut end = self.end(value.at, ends);
        while self.byte(end) == b'\n'
            && let Some(next) = self.next_line_of_value(value.name_at, end)
        {
            end = self.end(next, ends);
        }
        end
    }

    /// Whether the value is the rest of an argument, as in `--password=x y` and `--env=PASSWORD=x y`.
    pub(super) fn is_rest_of_argument(&self, value: ValueStart) -> bool {
        self.is_in_first_word(value.link) && !is_list(value.opener) && !is_quote(value.opener)
    }

    /// Whether the current name is in the first word of an argument that is no script. Then the value can contain spaces.
    fn is_in_first_word(&self, link: Link) -> bool {
        matches!(link, Link::Equals | Link::TightColon)
            && self.argument.start > 0
            && !self.argument.has_space
            && !self.argument.is_script(self.text.as_bytes())
    }

    /// The content of the quotes with which the value begins. Quotes inside a quoted text are escaped with more backslashes, or
    /// doubled as in SQL, or written as `'\''` as in a shell.
    fn quoted(&self, value: ValueStart) -> Option<Range<usize>> {
        let ValueStart { at, opener, .. } = value;
        // `$'x'` in a shell, and `b"x"` in Python.
        let has_prefix = is_quote(self.byte(at + 1))
            && (self.byte(at) == b'$' || (matches!(opener, b',' | b'(') && b"bBfFrRuUN".contains(&self.byte(at))));
        let backslashes_at = at + usize::from(has_prefix);
        let quote_at = self.end(backslashes_at, |byte| byte != b'\\');
        let quote = Some(self.byte(quote_at)).filter(|byte| is_quote(*byte))?;
        let escapes = quote_at - backslashes_at;
        let start = quote_at + 1;
        let mut end = self.closing_quote(start, quote, escapes);
        let in_shell = [quote, b'\\', quote, quote];
        loop {
            let rest = self.text.as_bytes().get(end..).unwrap_or_default();
            end = match rest {
                _ if rest.starts_with(&in_shell) => self.closing_quote(end + in_shell.len(), quote, escapes),
                [first, second, ..] if *first == quote && *second == quote => {
                    self.closing_quote(end + 2, quote, escapes)
                }
                _ => return Some(start..end),
            }
        }
    }

    /// The end of a quoted text: its closing quote, or the backslashes before it. `escapes` is the number of backslashes before
    /// the opening quote.
    fn closing_quote(&self, start: usize, quote: u8, escapes: usize) -> usize {
        let mut backslashes = 0;
        for (offset, byte) in self.text.as_bytes()[start..].iter().enumerate() {
            match *byte {
                b'\\' => backslashes += 1,
                byte if byte == ARGUMENT_END || (byte == quote && backslashes <= escapes) => {
                    return start + offset - backslashes;
                }
                _ => backslashes = 0,
            }
        }
        self.text.len()
    }
}

/// Whether the separator before a name belongs to a list. The value then ends at the next separator of the list.
fn is_list(opener: u8) -> bool {
    matches!(opener, b'?' | b'&' | b';' | b',' | b'{' | b'<')
}
