//! Lines, their levels, and the filter.

use logs::Level::{Debug, Error, Fatal, Info, Warning};
use logs::{Filter, Line, LineSplitter, Outliner, Part};
use proptest::prelude::*;

use crate::{at, written};

#[test]
fn the_level_comes_from_the_prefix_or_from_a_field() {
    let cases = [
        ("2026/12/01 10:00:00 [emerg] 1#1: unknown directive", Some(Fatal)),
        ("[Tue Dec 01 10:00:00.1 2026] [core:error] [pid 7] AH00037: no link", Some(Error)),
        ("2026-12-01 10:00:00.000 UTC [7] WARNING:  no transaction", Some(Warning)),
        ("2026-12-01 10:00:00.000 UTC [7] LOG:  statement: SELECT ERROR", None),
        ("NOTICE: PHP message: PHP Fatal error:  Uncaught Error: x", Some(Fatal)),
        ("E1201 10:00:00.000000       1 sync.go:12] cannot list", Some(Error)),
        ("1:M 01 Dec 2026 10:00:00.000 * Ready to accept connections", Some(Info)),
        ("2026-12-01T10:00:00.000Z\tdebug\tcache/get.go:12\thit", Some(Debug)),
        ("\x1b[33mWARN\x1b[0m[0001] slow", Some(Warning)),
        ("INFO retrying after ERROR", Some(Info)),
        (r#"{"s":"W","msg":"slow"}"#, Some(Warning)),
        (r#"{"log":{"level":"ERROR"}}"#, Some(Error)),
        (r#"time="a b" level=warning msg="ERROR""#, Some(Warning)),
        (r#"{"level":400,"level_name":"ERROR"}"#, Some(Error)),
        ("[10:00] [uvicorn.error] [INFO] started", Some(Info)),
        ("Dec  1 10:00:00 mx mail.err opendkim[1]: key data is not secure", Some(Error)),
        ("TypeError: x is not a function", Some(Error)),
        (r#"10.0.0.1 - - [01/Dec/2026:10:00:00 +0000] "GET /?x= ERROR HTTP/1.1" 200"#, None),
        ("opening /var/log/error.log without an error so far", None),
    ];
    for (text, want) in cases {
        let line = Line { text: text.to_owned(), ..Line::default() };
        assert_eq!(Outliner::default().outline(&line).level, want, "{text}");
    }
}

#[test]
fn the_lines_of_a_stack_trace_have_the_level_of_their_message() {
    let log = "ERROR job failed\nTraceback (most recent call last):\n  File \"a.py\"\nKeyError: 'x'\nINFO next\n WARN aligned";
    let mut outliner = Outliner::default();
    let outlines: Vec<_> =
        written(0, log).iter().map(|line| outliner.outline(line)).map(|it| (it.level.unwrap(), it.part)).collect();
    let want = [
        (Error, Part::Start),
        (Error, Part::Frame),
        (Error, Part::Frame),
        (Error, Part::Exception),
        (Info, Part::Start),
        (Warning, Part::Start),
    ];
    assert_eq!(outlines, want);
}

#[test]
fn the_channels_do_not_mix_and_a_long_line_is_split() {
    let mut splitter = LineSplitter::default();
    let mut lines = splitter.push(false, format!("{} one ", at(1)).as_bytes());
    lines.extend(splitter.push(true, format!("{} two\r\n", at(2)).as_bytes()));
    lines.extend(splitter.push(false, &vec![b'x'; 60_000]));
    lines.extend(splitter.finish());
    let shapes: Vec<_> = lines.iter().map(|line| (line.time, &line.text[..3], line.is_cut, line.is_rest)).collect();
    assert_eq!(shapes, [(at(2), "two", false, false), (at(1), "one", true, false), (at(1), "xxx", false, true)]);
    assert_eq!(lines[1].text.len() + lines[2].text.len(), 60_004);
}

#[test]
fn a_field_of_json_is_found_in_the_form_that_the_viewer_shows() {
    let line = Line { text: r#"{"status":201,"path": "/cart"}"#.to_owned(), ..Line::default() };
    let accepts = |pattern| Filter::new(Some(pattern), None).unwrap().accepts_text(&line);
    assert_eq!(["status=201", "path=/cart", "status=5"].map(accepts), [true, true, false]);
}

#[test]
fn a_pattern_ignores_case_and_colours() {
    let line = Line { text: "\x1b[31mÜber\x1b[0m 42".to_owned(), ..Line::default() };
    let accepts = |pattern| Filter::new(Some(pattern), None).unwrap().accepts_text(&line);
    assert_eq!([r"^über \d+$", "31m", "(?-i)über"].map(accepts), [true, false, false]);
    assert_eq!(Filter::new(Some("a("), None).unwrap_err().to_string(), "unclosed group");
}

proptest! {
    #[test]
    fn no_output_causes_a_panic(pieces in prop::collection::vec(
        r#"(ERROR|level=|msg="|\\|\{"msg":"|"\}|"|Traceback \(most recent call last\):|Caused by: |\x1b\[|\n| |\t|é|=|\PC){0,20}"#, 0..12,
    )) {
        let mut splitter = LineSplitter::default();
        let mut lines: Vec<Line> =
            pieces.iter().flat_map(|piece| splitter.push(piece.len() % 2 == 0, piece.as_bytes())).collect();
        lines.extend(splitter.finish());
        let time = jiff::Timestamp::UNIX_EPOCH;
        let quotes = crate::explained(logs::Excerpt { lines: &lines, beginning: time, now: time, crash: Some(time) }, true);
        prop_assert!(quotes.iter().all(|quote| !quote.quote.headline.contains(char::is_control)));
    }
}
