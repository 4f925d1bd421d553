//! Makes logs safe for a terminal. Programs color their logs, so colors are kept. All other control characters are
//! escaped.

use api::printable::escaped;

/// Start of a control sequence.
const ESCAPE: char = '\u{1b}';

/// Maximum length of a sequence that selects colors. `38;2;255;255;255;48;2;255;255;255;1` is the longest usual one.
const SEQUENCE_BYTES_MAX: usize = 48;

/// Selects the default colors.
const RESET: &str = "\u{1b}[0m";

/// Filters a stream of bytes that arrives in parts.
///
/// The default colors are restored at the end of each line and of each part. So a color changes neither later lines nor
/// the prompt after Ctrl-C.
#[derive(Debug, Default)]
pub(super) struct ColorFilter {
    /// End of the last part: an incomplete character or control sequence.
    pending: Vec<u8>,
    /// The last sequence in the current line that has selected colors. Empty if there is none.
    color: String,
}

/// A piece of text that is printed in one way.
#[derive(Debug, PartialEq, Eq)]
enum Piece<'text> {
    /// Text that may contain dangerous characters.
    Text(&'text str),
    Tab,
    /// `\n` or `\r\n`.
    LineEnd(&'text str),
    /// A sequence that selects colors.
    Color(&'text str),
}

impl ColorFilter {
    /// The text to print for the next part.
    pub(super) fn filter(&mut self, bytes: &[u8]) -> String {
        self.pending.extend_from_slice(bytes);
        let input = std::mem::take(&mut self.pending);
        let (complete, incomplete) = input.split_at(input.len() - incomplete_character(&input));
        let text = String::from_utf8_lossy(complete);
        let mut printed = self.color.clone();
        let mut rest = &*text;
        while let Some(piece) = next_piece(rest) {
            rest = &rest[piece.text().len()..];
            self.print(&piece, &mut printed);
        }
        if !self.color.is_empty() {
            printed.push_str(RESET);
        }
        self.pending = [rest.as_bytes(), incomplete].concat();
        printed
    }

    fn print(&mut self, piece: &Piece<'_>, printed: &mut String) {
        match piece {
            Piece::Text(text) => printed.push_str(&escaped(text)),
            Piece::Tab => printed.push('\t'),
            Piece::LineEnd(_) => {
                if !std::mem::take(&mut self.color).is_empty() {
                    printed.push_str(RESET);
                }
                printed.push('\n');
            }
            Piece::Color(sequence) => {
                printed.push_str(sequence);
                (*sequence).clone_into(&mut self.color);
            }
        }
    }
}

impl<'text> Piece<'text> {
    fn text(&self) -> &'text str {
        match self {
            Self::Tab => "\t",
            Self::Text(text) | Self::LineEnd(text) | Self::Color(text) => text,
        }
    }
}

/// The piece at the start of `text`. `None` if `text` is empty, or if the end of the piece has not arrived yet.
fn next_piece(text: &str) -> Option<Piece<'_>> {
    match text.chars().next()? {
        '\t' => Some(Piece::Tab),
        '\n' => Some(Piece::LineEnd(&text[..1])),
        // Without `\n` after it, `\r` would let a line overwrite itself.
        '\r' if *text.as_bytes().get(1)? == b'\n' => Some(Piece::LineEnd(&text[..2])),
        '\r' => Some(Piece::Text(&text[..1])),
        ESCAPE => color_sequence(text),
        _ => Some(Piece::Text(&text[..text.find(['\t', '\n', '\r', ESCAPE]).unwrap_or(text.len())])),
    }
}

/// The piece that begins with an escape character. A sequence that selects colors has the form `ESC [ NUMBERS m`
/// (ECMA-48, section 8.3.117). For any other sequence, the piece is only the escape character.
fn color_sequence(text: &str) -> Option<Piece<'_>> {
    let other = Some(Piece::Text(&text[..1]));
    if *text.as_bytes().get(1)? != b'[' {
        return other;
    }
    let numbers = text[2..].bytes().take_while(|byte| byte.is_ascii_digit() || matches!(byte, b';' | b':')).count();
    if numbers > SEQUENCE_BYTES_MAX {
        return other;
    }
    let end = 2 + numbers;
    let selects_colors = *text.as_bytes().get(end)? == b'm' && is_readable(&text[2..end]);
    if selects_colors { Some(Piece::Color(&text[..=end])) } else { other }
}

/// Whether text stays readable with these parameters. The parameter 8 would hide the text.
fn is_readable(parameters: &str) -> bool {
    let mut numbers = parameters.split([';', ':']).map(|number| number.trim_start_matches('0'));
    while let Some(number) = numbers.next() {
        match number {
            "8" => return false,
            // A color follows: `5;NUMBER` or `2;RED;GREEN;BLUE`.
            "38" | "48" => {
                let count = if numbers.next() == Some("5") { 1 } else { 3 };
                numbers.by_ref().take(count).for_each(drop);
            }
            _ => {}
        }
    }
    true
}

/// Number of bytes at the end that begin a character whose other bytes are missing.
fn incomplete_character(bytes: &[u8]) -> usize {
    let is_start = |byte: &u8| byte & 0b1100_0000 != 0b1000_0000;
    let Some(after_start) = bytes.iter().rev().take(3).position(is_start) else { return 0 };
    let present = after_start + 1;
    let length = match bytes[bytes.len() - present] {
        0xc2..=0xdf => 2,
        0xe0..=0xef => 3,
        0xf0..=0xf4 => 4,
        _ => 1,
    };
    if present < length { present } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_colors_tabs_and_line_ends_reach_the_terminal() {
        let cases = [
            ("plain\ttext\r\n", "plain\ttext\n"),
            ("\u{1b}[31mred\u{1b}[0m\n", "\u{1b}[31mred\u{1b}[0m\u{1b}[0m\n"),
            ("\u{1b}[1;38;5;8mgrey\n", "\u{1b}[1;38;5;8mgrey\u{1b}[0m\n"),
            ("\u{1b}[48;2;8;8;8mdark\n", "\u{1b}[48;2;8;8;8mdark\u{1b}[0m\n"),
            ("\u{1b}[8mhidden\n", "\\u001b[8mhidden\n"),
            ("\u{1b}[31;08mhidden\n", "\\u001b[31;08mhidden\n"),
            ("\u{1b}[2J\u{1b}]0;title\u{7}\u{1b}c\n", "\\u001b[2J\\u001b]0;title\\u0007\\u001bc\n"),
            ("good\rbad\n", "good\\u000dbad\n"),
            ("\u{9b}2J\u{202e}\n", "\\u009b2J\\u202e\n"),
            ("größe 東京\n", "größe 東京\n"),
        ];
        for (text, want) in cases {
            assert_eq!(ColorFilter::default().filter(text.as_bytes()), want, "{text:?}");
        }
        assert_eq!(ColorFilter::default().filter(b"\xff\xc3(\n"), "\u{fffd}\u{fffd}(\n");
    }

    #[test]
    fn the_text_can_arrive_in_any_parts() {
        let text = "größe\r\n東京 \u{1b}[31mred\n\u{1b}[2J🦀 \r\n";
        for size in 1..=text.len() {
            let mut filter = ColorFilter::default();
            let printed: String = text.as_bytes().chunks(size).map(|part| filter.filter(part)).collect();
            // Colors are repeated in each part.
            let plain = printed.replace("\u{1b}[31m", "").replace(RESET, "");
            assert_eq!(plain, "größe\n東京 red\n\\u001b[2J🦀 \n", "parts of {size} bytes");
        }
    }

    #[test]
    fn each_part_ends_with_the_default_colors() {
        let mut filter = ColorFilter::default();
        assert_eq!(filter.filter(b"\x1b[31mre"), "\u{1b}[31mre\u{1b}[0m");
        assert_eq!(filter.filter(b"d\nplain"), "\u{1b}[31md\u{1b}[0m\nplain");
    }

    #[test]
    fn an_endless_sequence_is_not_stored() {
        let mut filter = ColorFilter::default();
        filter.filter(b"\x1b[");
        for _ in 0..100 {
            filter.filter(b"1;1;1;1;");
            assert!(filter.pending.len() <= SEQUENCE_BYTES_MAX + 2);
        }
    }
}
