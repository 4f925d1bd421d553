//! Parses the text of a search into a [`Term`], by recursive descent.
//!
//! ```text
//! any   = all, { "or", all }
//! all   = term, { [ "and" ], term }
//! term  = ( "-" | "not" ), term | "(", any, ")" | field | text
//! field = NAME, ":", ( text | number | term ) | NAME, comparison, number
//! text  = WORD | '"', CHARACTERS, '"'
//! ```

use super::SearchError;
use super::fields::{FIELDS, Field, FieldKind, Neighbour, NumberField, TextField};
use super::text::Pattern;
use super::units::{COMPARISONS, Comparison, Unit};

/// Maximum length of a search, in bytes.
const TEXT_BYTES_MAX: usize = 1000;

/// Maximum number of terms, with those that contain others. Each one costs a pass over the nodes of the view. This also limits
/// the depth of the tree.
const TERMS_MAX: usize = 30;

/// A condition for nodes.
#[derive(Clone, Debug)]
pub(super) enum Term {
    /// All of these conditions. Without any, all nodes match.
    All(Vec<Self>),
    /// At least one of these conditions.
    Any(Vec<Self>),
    Not(Box<Self>),
    /// A text in one of these fields.
    Text {
        fields: Vec<(&'static str, TextField)>,
        pattern: Pattern,
    },
    /// A name that commands accept for a container, such as `db1/shop/api`.
    Name(String),
    /// A number in a field, compared with a limit.
    Number {
        name: &'static str,
        field: NumberField,
        comparison: Comparison,
        limit: f64,
    },
    /// An edge to or from a node that matches.
    Neighbour {
        name: &'static str,
        end: Neighbour,
        other: Box<Self>,
    },
}

impl Term {
    /// Whether both differ at most in their spelling.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::All(own), Self::All(other)) | (Self::Any(own), Self::Any(other)) => {
                own.len() == other.len() && own.iter().zip(other).all(|(own, other)| own.is_same(other))
            }
            (Self::Not(own), Self::Not(other)) => own.is_same(other),
            (Self::Text { fields, pattern }, Self::Text { fields: other_fields, pattern: other }) => {
                fields == other_fields && pattern == other
            }
            (Self::Name(own), Self::Name(other)) => own == other,
            (
                Self::Number { field, comparison, limit, .. },
                Self::Number { field: other_field, comparison: other, limit: other_limit, .. },
            ) => {
                let agree_on = |value: &f64| comparison(value, limit) == other(value, other_limit);
                field == other_field && [limit.next_down(), *limit, limit.next_up()].iter().all(agree_on)
            }
            (Self::Neighbour { end, other: own, .. }, Self::Neighbour { end: other_end, other, .. }) => {
                end == other_end && own.is_same(other)
            }
            _ => false,
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Term, SearchError> {
    let mut parser = Parser { text, at: 0, open: 0, terms: 0 };
    if text.len() > TEXT_BYTES_MAX {
        let end = text.floor_char_boundary(TEXT_BYTES_MAX);
        return parser.error(end, format!("a search has at most {TEXT_BYTES_MAX} bytes"));
    }
    parser.advance(0);
    if parser.rest().is_empty() { Ok(Term::All(Vec::new())) } else { parser.any() }
}

struct Parser<'a> {
    text: &'a str,
    /// Position of the next token, in bytes.
    at: usize,
    /// Number of open parentheses.
    open: usize,
    terms: usize,
}

impl<'a> Parser<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    /// Skips a token, and the spaces after it.
    fn advance(&mut self, bytes: usize) {
        self.at += bytes;
        self.at = self.text.len() - self.rest().trim_start().len();
    }

    fn error<T>(&self, at: usize, problem: impl Into<String>) -> Result<T, SearchError> {
        Err(SearchError { position: self.text[..at].chars().count() + 1, problem: problem.into() })
    }

    /// The text up to the next space, or up to the parenthesis that closes a group.
    fn word(&self) -> &'a str {
        let rest = self.rest();
        let is_end = |c: char| c.is_whitespace() || (c == ')' && self.open > 0);
        &rest[..rest.find(is_end).unwrap_or(rest.len())]
    }

    fn is_at(&self, keyword: &str) -> bool {
        self.word().split('(').next().is_some_and(|word| word.eq_ignore_ascii_case(keyword))
    }

    fn skip(&mut self, keyword: &str) -> bool {
        let is_here = self.is_at(keyword);
        if is_here {
            self.advance(keyword.len());
        }
        is_here
    }

    fn any(&mut self) -> Result<Term, SearchError> {
        let mut parts = vec![self.all()?];
        while self.skip("or") {
            parts.push(self.all()?);
        }
        Ok(Term::Any(parts))
    }

    fn all(&mut self) -> Result<Term, SearchError> {
        let mut parts = vec![self.term()?];
        while self.skip("and") || !(self.word().is_empty() || self.is_at("or")) {
            parts.push(self.term()?);
        }
        Ok(Term::All(parts))
    }

    fn term(&mut self) -> Result<Term, SearchError> {
        self.terms += 1;
        if self.terms > TERMS_MAX {
            return self.error(self.at, format!("a search has at most {TERMS_MAX} terms"));
        }
        if self.skip("not") || self.skip_minus() {
            return Ok(Term::Not(Box::new(self.term()?)));
        }
        if self.rest().starts_with('(') {
            return self.group();
        }
        if let Some(field) = self.field() {
            return self.condition(field);
        }
        let searched = |field: &Field| match field.kind {
            FieldKind::Text(text) if text.is_searched_by_words() => Some((field.name, text)),
            _ => None,
        };
        let word = self.word().trim_matches('"');
        let text = Term::Text { pattern: self.pattern("web")?, fields: FIELDS.iter().filter_map(searched).collect() };
        // The fields contain the names that have only one part.
        Ok(if word.contains(['/', ':']) { Term::Any(vec![text, Term::Name(word.to_owned())]) } else { text })
    }

    /// Skips a `-` that belongs to the next term. In `->` and `--flag` it is part of the text.
    fn skip_minus(&mut self) -> bool {
        let begins_term = |c: char| c.is_alphanumeric() || matches!(c, '"' | '(');
        let is_here = self.rest().strip_prefix('-').is_some_and(|rest| rest.starts_with(begins_term));
        if is_here {
            self.advance(1);
        }
        is_here
    }

    fn group(&mut self) -> Result<Term, SearchError> {
        let start = self.at;
        self.advance(1);
        self.open += 1;
        let inner = self.any()?;
        if !self.rest().starts_with(')') {
            return self.error(start, "this parenthesis is not closed: add a ), or write the text in quotes");
        }
        self.open -= 1;
        self.advance(1);
        Ok(inner)
    }

    /// Skips the name of a field and its `:`. A field with numbers can have a comparison instead of the `:`. Any other word is
    /// a text.
    fn field(&mut self) -> Option<&'static Field> {
        let rest = self.rest();
        let end = rest.find(|c: char| !c.is_ascii_alphabetic() && c != '-')?;
        let (name, tail) = rest.split_at(end);
        let field = FIELDS.iter().find(|field| field.name.eq_ignore_ascii_case(name))?;
        let is_number = matches!(field.kind, FieldKind::Number(_));
        if tail.starts_with(':') {
            self.advance(end + 1);
        } else if is_number && tail.trim_start().starts_with(['<', '>']) {
            self.advance(end);
        } else {
            return None;
        }
        Some(field)
    }

    /// The condition after the name of a field.
    fn condition(&mut self, field: &'static Field) -> Result<Term, SearchError> {
        let name = field.name;
        match field.kind {
            FieldKind::Text(text) => {
                let start = self.at;
                let pattern = self.pattern(field.example)?;
                let choices = text.choices();
                if !choices.is_empty() && !choices.contains(&pattern.as_str()) {
                    return self.error(start, format!("the values of `{name}` are {}", choices.join(", ")));
                }
                Ok(Term::Text { fields: vec![(name, text)], pattern })
            }
            FieldKind::Number(number) => {
                let written = COMPARISONS.iter().find(|(symbol, _)| self.rest().starts_with(symbol));
                self.advance(written.map_or(0, |(symbol, _)| symbol.len()));
                let comparison = written.map_or(number.unit().usual_comparison(), |(_, comparison)| *comparison);
                let is_percent =
                    self.rest().trim_start_matches(|c: char| c.is_ascii_digit() || ". ".contains(c)).starts_with('%');
                let number = if is_percent && number == NumberField::Metric("Memory") {
                    NumberField::MemoryShare
                } else {
                    number
                };
                let limit = self.number(number.unit(), field.example)?;
                Ok(Term::Number { name, field: number, comparison, limit })
            }
            FieldKind::Neighbour(end) => Ok(Term::Neighbour { name, end, other: Box::new(self.term()?) }),
        }
    }

    /// A number with its unit. There can be a space between them.
    fn number(&mut self, unit: Unit, example: &str) -> Result<f64, SearchError> {
        let start = self.at;
        let rest = self.rest();
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len());
        self.advance(digits);
        let is_attached = self.at == start + digits;
        let name = self.word();
        let mut size = unit.size(name);
        if size.is_some() {
            self.advance(name.len());
        } else if !is_attached {
            // The word after the space is another term.
            size = unit.size("");
        }
        match (rest[..digits].parse::<f64>(), size) {
            (Ok(number), Some(size)) => Ok(number * size),
            _ => self.error(start, format!("{} is needed here, for example {example}", unit.description())),
        }
    }

    /// A text to find.
    fn pattern(&mut self, example: &str) -> Result<Pattern, SearchError> {
        if let Some(quoted) = self.rest().strip_prefix('"') {
            let Some((text, _)) = quoted.split_once('"') else {
                return self.error(self.at, "this quote is not closed: add a \" after the text");
            };
            if text.is_empty() {
                return self.error(self.at, "there is no text between these quotes");
            }
            self.advance(text.len() + 2);
            return Ok(Pattern::quoted(text));
        }
        let word = self.word();
        if word.is_empty() {
            return self.error(self.at, format!("a text is missing here, for example {example}"));
        }
        if word.starts_with(['<', '>']) {
            let numbers = FIELDS.iter().filter(|field| matches!(field.kind, FieldKind::Number(_)));
            let names = Vec::from_iter(numbers.map(|field| field.name)).join(", ");
            return self.error(self.at, format!("write this text in quotes, or compare one of these fields: {names}"));
        }
        self.advance(word.len());
        Ok(Pattern::word(word))
    }
}
