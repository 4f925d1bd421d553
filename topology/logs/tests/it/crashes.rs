//! The folder `crashes` has the unchanged output of real programs that fail. `expected.tsv` has a part of each line that a person has
//! accepted as the cause.

use std::fs;
use std::path::Path;

use logs::{Excerpt, Line, QuotedMessage};
use topology::model::fact::MessageKind;

use crate::{at, explained, written};

/// A harmless error comes first in these, so the cause is only a later quote.
const LATER: [&str; 2] = ["pgbouncer-port-in-use", "shell-command-not-found"];

fn last_words(lines: &[Line], exit_seconds: i64) -> Vec<QuotedMessage> {
    let excerpt = Excerpt { lines, beginning: at(0), now: at(exit_seconds + 2), crash: Some(at(exit_seconds)) };
    let telling = explained(excerpt, true).into_iter().filter(|it| it.kind <= MessageKind::Error);
    telling.map(|explanation| explanation.quote).collect()
}

#[test]
fn the_quote_is_the_line_that_a_person_would_choose() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/crashes");
    let mut wrong = Vec::new();
    for row in fs::read_to_string(folder.join("expected.tsv")).unwrap().lines() {
        let (name, accepted) = row.split_once('\t').unwrap();
        let output = fs::read_to_string(folder.join(name).with_extension("log")).unwrap();
        for restarts in [0, 5] {
            let lines: Vec<Line> = (0..=restarts).flat_map(|run| written(10 + 3 * run, &output)).collect();
            let mut quotes = last_words(&lines, 11 + 3 * restarts);
            quotes.truncate(if LATER.contains(&name) { 3 } else { 1 });
            let is_accepted = |quote: &QuotedMessage| accepted.split('\t').any(|part| quote.headline.contains(part));
            println!("{name}: {:?}", quotes.first().map(|quote| (quote.class, &quote.headline)));
            if !quotes.iter().any(is_accepted) {
                wrong.push(format!("{name} after {restarts} restarts"));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[test]
fn an_error_that_the_program_has_survived_comes_second() {
    let lines = [written(2, "ERROR a request has timed out"), written(10, "ERROR no space left on device")].concat();
    assert_eq!(last_words(&lines, 11)[0].headline, "ERROR no space left on device");
}

#[test]
fn a_second_mistake_replaces_a_similar_first_one() {
    let run = |seconds, name| written(seconds, &format!("[emerg] unknown directive {name} in the file nginx.conf"));
    let lines = [run(10, "foo"), run(50, "bar"), run(60, "bar")].concat();
    let quote = &last_words(&lines, 61)[0];
    assert!(quote.headline.contains("bar") && quote.time == at(50), "{quote:?}");
}

#[test]
fn a_sentence_that_only_announces_a_failure_is_not_its_cause() {
    let cases = [
        "=> Booting\nCAUSE: a server is already running.\nExiting",
        "ERROR: [1] bootstrap checks failed\n[1]: CAUSE is too low\nERROR: it did not exit normally - check the logs at /logs",
        "ERROR (Reporter.java:42)-\n\n***\nAPPLICATION FAILED TO START\n***\n\nDescription:\n\nCAUSE is wrong\n\nAction:\n\nFix it",
        "fail: Hosting.Host[11]\n      Hosting failed to start\n      System.InvalidOperationException: CAUSE\n         at Run()",
        "ERROR:    Traceback (most recent call last):\n  File \"a.py\"\nValueError: CAUSE\nERROR:    Startup failed. Exiting.",
        "FATAL:  the database system is starting up\nPANIC:  CAUSE\npsql: could not connect to server",
        "[Warning] Can't create CAUSE\n[ERROR] Data Dictionary initialization failed.\n[ERROR] Aborting",
    ];
    for output in cases {
        let quotes = last_words(&written(10, output), 11);
        assert!(quotes[0].headline.contains("CAUSE"), "{quotes:#?}");
    }
}

#[test]
fn only_a_recent_and_unusual_line_counts_as_last_words() {
    let cases = [
        ("usage: worker QUEUE", 11, Some("usage: worker QUEUE")),
        ("usage: worker QUEUE", 500, None),
        ("ERROR the cache is gone", 500, Some("ERROR the cache is gone")),
        ("INFO ready", 11, None),
        (r#"10.0.0.1 - - "GET /permission denied HTTP/1.1" 200 5"#, 11, None),
    ];
    for (output, exit, want) in cases {
        let quote = last_words(&written(10, output), exit);
        assert_eq!(quote.first().map(|quote| &*quote.headline), want, "{output}, with the exit at {exit} s");
    }
}
