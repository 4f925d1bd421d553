//! Problems of programs that keep running.

use logs::{Excerpt, Explanation, Line, QuotedMessage};
use topology::model::kind::Kind;

use crate::{at, explained, written};

/// The problem begins at 1,000 s, and the log is read 40 s later. `#` in a text becomes its time.
fn explanations(log: &[(std::ops::Range<i64>, &str)]) -> Vec<Explanation> {
    let repeated = |(times, text): &(std::ops::Range<i64>, &str)| -> Vec<Line> {
        times.clone().flat_map(|time| written(time, &text.replace('#', &time.to_string()))).collect()
    };
    let mut lines: Vec<Line> = log.iter().flat_map(repeated).collect();
    lines.sort_by_key(|line| line.time);
    explained(Excerpt { lines: &lines, beginning: at(1000), now: at(1040), crash: None }, lines[0].time >= at(1000))
}

fn quotes(log: &[(std::ops::Range<i64>, &str)]) -> Vec<QuotedMessage> {
    explanations(log).into_iter().map(|explanation| explanation.quote).collect()
}

fn headlines(log: &[(std::ops::Range<i64>, &str)]) -> Vec<String> {
    quotes(log).into_iter().map(|quote| quote.headline).collect()
}

#[test]
fn errors_that_are_usual_are_not_quoted_although_their_words_differ() {
    let log = [
        (900..1000, "ERROR cannot send the newsletter to alice in request #"),
        (1000..1040, "ERROR cannot send the newsletter to bob in request #"),
        (1010..1040, "INFO job # waits"),
        (1020..1030, "ERROR job # has no price"),
    ];
    let [error, other] = &explanations(&log)[..] else { panic!("{:?}", headlines(&log)) };
    assert_eq!((&*error.quote.headline, error.count, error.quote.time), ("ERROR job 1020 has no price", 10, at(1020)));
    assert_eq!(other.quote.headline, "INFO job 1010 waits");
}

#[test]
fn an_error_is_new_again_after_a_long_silence_if_it_is_frequent() {
    assert_eq!(headlines(&[(100..200, "ERROR no price"), (1010..1040, "ERROR no price")]), ["ERROR no price"]);
    assert_eq!(headlines(&[(100..101, "ERROR no price"), (1010..1011, "ERROR no price")]), [""; 0]);
}

#[test]
fn a_short_baseline_proves_nothing_about_a_rare_error() {
    let busy = |errors| headlines(&[(990..1040, "INFO a\nINFO b"), (errors, "ERROR no price")]);
    assert_eq!((busy(1010..1012).len(), busy(1010..1040).len()), (0, 1));
}

#[test]
fn structured_lines_give_their_message_and_their_error() {
    let cases = [
        (
            r#"{"level":"error","msg":"cannot save","error":"open /data/x: permission denied","id":#}"#,
            "cannot save: open /data/x: permission denied",
            Kind::PermissionDenied,
        ),
        (
            r#"{"level":50,"err":{"message":"connect ECONNREFUSED"},"msg":"failed"}"#,
            "failed: connect ECONNREFUSED",
            Kind::Unreachable,
        ),
        (
            r#"{"levelname":"ERROR","message":"oops","exc_info":"Traceback (most recent call last):\n  File \"a.py\"\nKeyError: 'x'"}"#,
            "oops: KeyError: 'x'",
            Kind::ProgramError,
        ),
        (r#"{"level":"error","msg":"no \"price\"","headers":{"Authorization":***]}}"#, r#"no "price""#, Kind::Other),
        (
            r#"{"@mt":"Order not stored","@l":"Error","@x":"System.IO.IOException: No space left on device"}"#,
            "Order not stored: System.IO.IOException: No space left on device",
            Kind::DiskFull,
        ),
        (r#"ts=# level=error msg="no \"orders\"" err="i/o timeout""#, r#"no "orders": i/o timeout"#, Kind::TimedOut),
    ];
    for (line, headline, class) in cases {
        let quotes = quotes(&[(1010..1012, line)]);
        assert_eq!(quotes.iter().map(|it| (&*it.headline, it.class)).collect::<Vec<_>>(), [(headline, class)]);
    }
}

#[test]
fn a_stack_trace_is_one_message_whose_headline_is_the_innermost_exception() {
    let trace = "12:00 ERROR [main] c.s.Orders : cannot save order #\n\
                 org.example.StoreException: cannot save\n\tat org.example.Store.save(Store.java:12)\n\
                 Caused by: java.io.IOException: No space left on device\n\t... 3 more";
    let [quote] = &quotes(&[(1010..1020, trace)])[..] else { panic!("not one message") };
    assert_eq!(quote.headline, "Caused by: java.io.IOException: No space left on device");
    assert_eq!((quote.class, quote.lines.len()), (Kind::DiskFull, 5));
}

#[test]
fn hostile_text_gives_a_short_quote_without_control_characters() {
    let line = format!(r#"{{"level":"error","msg":"a\u001b[2J\rb\u0007{}\nCRITICAL forged"}}"#, "é".repeat(5000));
    let [quote] = &quotes(&[(1010..1011, &line)])[..] else { panic!("not one message") };
    assert!(quote.headline.len() <= 600 && !quote.headline.contains(char::is_control), "{quote:?}");
}

#[test]
fn an_error_that_goes_on_comes_before_an_early_panic() {
    let log = [(1001..1002, "panic: runtime error: index out of range"), (1005..1040, "ERROR no price")];
    assert_eq!(headlines(&log)[0], "ERROR no price");
}

#[test]
fn the_exception_of_rails_is_quoted_although_its_line_has_no_level() {
    for exception in
        ["ActiveRecord::StatementInvalid (SQLite3::BusyException: database is locked):", "Shop::NoPrice (7):"]
    {
        for start in ["Completed 500 in 5ms\n  \n", "F, [2027-01-02T10:00:00.1] FATAL -- : [a1-b2]   \n[a1-b2] "] {
            let text = format!("{start}{exception}\n  \napp/models/issue.rb:12:in `save'");
            assert_eq!(quotes(&[(1010..1040, &text)])[0].gist, exception.trim_end_matches(':'));
        }
    }
}
