//! Compiles the pattern of a search, which anybody can send.
//!
//! The size limit of the crate regex is not enough. Before it applies, each class is folded to both cases, character by character, and
//! `[\s\S]` has a million of them. So the cost is first estimated from the syntax tree.

use regex::{Regex, RegexBuilder};
use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, ClassPerlKind, ClassSet, ClassSetItem, RepetitionKind, RepetitionRange};

/// Maximum length of a pattern. The search of the map has the same limit.
const SOURCE_BYTES_MAX: usize = 1000;

/// Maximum of [`Cost::folded_chars`], in classes as large as `[\s\S]`.
const FULL_CLASSES_MAX: u64 = 8;

/// Maximum of [`Cost::elements`].
const ELEMENTS_MAX: u64 = 2000;

/// Maximum of [`Cost::captures`].
const CAPTURES_MAX: usize = 32;

/// Maximum size of a compiled pattern.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// The sizes of classes, rounded up: all of Unicode, `\w`, and those like `\d`, `\s` or `[:alpha:]`.
const ALL_CHARS: u64 = 0x11_0000;
const WORD_CHARS: u64 = 160_000;
const FEW_CHARS: u64 = 1000;

/// The pattern of a search is no regular expression, or exceeds a limit.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct BadPattern(String);

/// Compiles a pattern that matches in upper and lower case.
pub(crate) fn compile(source: &str) -> Result<Regex, BadPattern> {
    if source.len() > SOURCE_BYTES_MAX {
        return Err(BadPattern(format!("a pattern has at most {SOURCE_BYTES_MAX} bytes")));
    }
    let tree = Parser::new().parse(source).map_err(|error| BadPattern(error.kind().to_string()))?;
    let mut cost = Cost::default();
    cost.add(&tree, 1);
    cost.check()?;
    let compiled = RegexBuilder::new(source).case_insensitive(true).size_limit(COMPILED_BYTES_MAX).build();
    compiled.map_err(|error| match error {
        regex::Error::CompiledTooBig(max) => BadPattern(format!("a compiled pattern has at most {max} bytes")),
        // The lines before the last one draw the position of the mistake.
        error => BadPattern(error.to_string().lines().last().unwrap_or_default().replace("error: ", "")),
    })
}

/// An upper bound of the cost of a pattern. It assumes that the whole pattern ignores case, which is the more expensive mode.
#[derive(Default)]
struct Cost {
    /// The characters that case folding visits. They decide the time of compiling.
    folded_chars: u64,
    /// The characters, classes and operators, with repetitions written out. They decide the time for each byte of a line.
    elements: u64,
    /// The capturing groups. Each needs memory in each state of the automaton.
    captures: usize,
}

impl Cost {
    /// Adds a tree that is repeated `copies` times. The parser has limited its depth.
    fn add(&mut self, tree: &Ast, copies: u64) {
        self.elements = self.elements.saturating_add(copies);
        match tree {
            Ast::Empty(_) | Ast::Flags(_) | Ast::Literal(_) | Ast::Dot(_) | Ast::Assertion(_) | Ast::ClassPerl(_) => {}
            Ast::ClassUnicode(_) => self.folded_chars += ALL_CHARS,
            Ast::ClassBracketed(class) => self.folded_chars += folded_in_set(&class.kind, 1),
            Ast::Repetition(repeated) => self.add(&repeated.ast, copies.saturating_mul(copies_of(&repeated.op.kind))),
            Ast::Group(group) => {
                self.captures += usize::from(group.is_capturing());
                self.add(&group.ast, copies);
            }
            Ast::Alternation(parts) => parts.asts.iter().for_each(|part| self.add(part, copies)),
            Ast::Concat(parts) => parts.asts.iter().for_each(|part| self.add(part, copies)),
        }
    }

    fn check(&self) -> Result<(), BadPattern> {
        let limit = if self.folded_chars > FULL_CLASSES_MAX * (FEW_CHARS + ALL_CHARS) {
            format!(r"{FULL_CLASSES_MAX} classes as large as [\s\S]")
        } else if self.elements > ELEMENTS_MAX {
            format!("{ELEMENTS_MAX} elements, with repetitions written out")
        } else if self.captures > CAPTURES_MAX {
            format!("{CAPTURES_MAX} capturing groups")
        } else {
            return Ok(());
        };
        Err(BadPattern(format!("a pattern has at most {limit}")))
    }
}

/// How many copies of a repeated expression are compiled: one for `a*`, and five for `a{2,5}`.
fn copies_of(repetition: &RepetitionKind) -> u64 {
    let RepetitionKind::Range(range) = repetition else { return 1 };
    let (RepetitionRange::Exactly(count) | RepetitionRange::AtLeast(count) | RepetitionRange::Bounded(_, count)) =
        range;
    u64::from(*count).max(1)
}

/// The characters that folding visits in a set. Each pair of brackets and each operator around it folds it again, `folds` times in all.
fn folded_in_set(set: &ClassSet, folds: u64) -> u64 {
    match set {
        ClassSet::Item(item) => folded_in_item(item, folds),
        ClassSet::BinaryOp(sets) => folded_in_set(&sets.lhs, folds + 1) + folded_in_set(&sets.rhs, folds + 1),
    }
}

fn folded_in_item(item: &ClassSetItem, folds: u64) -> u64 {
    match item {
        ClassSetItem::Empty(_) | ClassSetItem::Literal(_) => folds,
        ClassSetItem::Range(range) => folds * (u64::from(range.end.c).abs_diff(u64::from(range.start.c)) + 1),
        ClassSetItem::Ascii(class) => folds * if class.negated { ALL_CHARS } else { FEW_CHARS },
        ClassSetItem::Perl(class) if class.negated => folds * ALL_CHARS,
        ClassSetItem::Perl(class) => folds * if class.kind == ClassPerlKind::Word { WORD_CHARS } else { FEW_CHARS },
        ClassSetItem::Unicode(_) => (folds + 1) * ALL_CHARS,
        // A class is negated after it was folded. So `[^a]` is large only for the classes around it.
        ClassSetItem::Bracketed(class) => {
            let complement = if class.negated { ALL_CHARS } else { 0 };
            folded_in_set(&class.kind, folds + 1) + folds * complement
        }
        ClassSetItem::Union(parts) => parts.items.iter().map(|part| folded_in_item(part, folds)).sum(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_patterns_are_within_the_limits() {
        let cases = [
            ("ошибка|größe", "ОШИБКА"),
            ("^[а-яё]+$", "СБОЙ"),
            (r"begin[\s\S]*end", "BEGIN and END"),
            (&r"[\s\S]".repeat(8), "8 pieces"),
            (r"[\w.+-]+@[\w.-]+", "to Jörg@example.org"),
            (r"(\d{1,3}\.){3}\d{1,3}", "from 10.0.0.1"),
            (r"\S+ [^ ]+ [^ ]+ [^ ]+ [^ ]+ [^ ]+ [^ ]+ [^ ]+ [^ ]+ [^\s]+", "0 1 2 3 4 5 6 7 8 9"),
            ("[0-9a-f]{64}|a.{0,200}z", "A to Z"),
        ];
        for (source, line) in cases {
            assert!(compile(source).expect(source).is_match(line), "{source}");
        }
    }

    #[test]
    fn the_refusal_of_an_expensive_pattern_names_the_limit() {
        let cases = [
            (r"[\s\S]".repeat(2000), "1000 bytes"),
            (r"[\s\S]".repeat(9), "8 classes"),
            (r"(?-i)(?i:[\D]){0}".repeat(9), "8 classes"),
            (r"[ -\x{10FFFF}]".repeat(9), "8 classes"),
            (r"\p{Any}".repeat(9), "8 classes"),
            ("[a[^b]]".repeat(9), "8 classes"),
            ("[a[:^digit:]]".repeat(9), "8 classes"),
            (r"[\S&&\D]".repeat(5), "8 classes"),
            (format!(r"{}\S{}", "[a".repeat(9), "]".repeat(9)), "8 classes"),
            ("(a{50}){50}".to_owned(), "2000 elements"),
            ("(a{3000}){0,}".to_owned(), "2000 elements"),
            (format!("a{}", "{4000000000}".repeat(3)), "2000 elements"),
            ("(a)".repeat(33), "32 capturing groups"),
            (r"\w{500}".to_owned(), "1048576 bytes"),
        ];
        for (source, limit) in cases {
            let refusal = compile(&source).expect_err(&source).to_string();
            assert!(refusal.contains(limit), "{source}: {refusal}");
        }
    }
}
