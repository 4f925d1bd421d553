//! Generates the table in `docs/reference/connections.md` from the rows of the matrix.

use std::fmt::Write as _;
use std::fs;

use super::ROWS;
use super::mode::Mode;
use super::row::Expect;

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/connections.md");

/// The table is between these two lines. The rest of the file is written by hand.
const BEGIN: &str = "<!-- This table is generated from the tests: run `make edges`. -->\n";
const END: &str = "<!-- End of the generated table. -->\n";

/// Environment variable. If it is set, the test updates the file instead of comparing it.
const ACCEPT: &str = "SCOPE_ACCEPT";

#[test]
fn the_table_in_the_docs_matches_the_tests() {
    let page = fs::read_to_string(PAGE).expect("docs/reference/connections.md exists");
    let (before, rest) =
        page.split_once(BEGIN).expect("docs/reference/connections.md contains the line before the table");
    let (_, after) = rest.split_once(END).expect("docs/reference/connections.md contains the line after the table");
    let wanted = format!("{before}{BEGIN}\n{}\n{END}{after}", table());
    if std::env::var_os(ACCEPT).is_some() {
        fs::write(PAGE, wanted).expect("docs/reference/connections.md is writable");
    } else {
        assert!(
            page == wanted,
            "docs/reference/connections.md is outdated: run `make edges`; the new table is\n{}",
            table()
        );
    }
}

/// The table, followed by the notes to which its cells refer.
fn table() -> String {
    let mut notes = Vec::new();
    let titles = Mode::ALL.map(Mode::title).join(" | ");
    let mut text = format!("| connection | {titles} |\n| --- |{}\n", " --- |".repeat(Mode::ALL.len()));
    for case in ROWS.iter().flat_map(|row| row.cases) {
        let cells = Mode::ALL.map(|mode| cell(case.expect(mode), &mut notes)).join(" | ");
        let _ = writeln!(text, "| {} | {cells} |", case.what);
    }
    text.push('\n');
    for (number, note) in (1..).zip(&notes) {
        let _ = writeln!(text, "{number}. {}.", capitalised(note));
    }
    text
}

fn cell(expect: Expect, notes: &mut Vec<String>) -> String {
    match expect {
        Expect::Confirmed => "✓".to_owned(),
        Expect::OneSided { because } => format!("one end [{}]", note(because.to_owned(), notes)),
        Expect::Unseen { because, instead: [&[], _] } => format!("not seen [{}]", note(because.to_owned(), notes)),
        Expect::Unseen { because, instead: [instead, _] } => {
            let shown: Vec<_> = instead.iter().map(|(from, to)| format!("{from} → {to}")).collect();
            format!("not seen [{}]", note(format!("{because}; the map shows {} instead", shown.join(", ")), notes))
        }
    }
}

/// The number of a note, from 1. Equal notes have the same number.
fn note(words: String, notes: &mut Vec<String>) -> usize {
    let known = notes.iter().position(|note| *note == words);
    known.unwrap_or_else(|| {
        notes.push(words);
        notes.len() - 1
    }) + 1
}

fn capitalised(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_default(|first| first.to_uppercase().chain(letters).collect())
}
