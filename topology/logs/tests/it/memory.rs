//! New messages, and outages that only a log shows.

use std::ops::Range;

use logs::{Line, LogMemory, NewMessage};
use topology::model::fact::MessageKind;

use crate::{at, written};

const WORK: &str = "Dec  1 10:00:00 mx relay[7]: message accepted for delivery";
const ERROR: &str = "Dec  1 10:00:00 mx relay[7]: cannot sign the message";
const LIMIT: &str = "INFO closing: too many connections";

/// A text that is logged every so many seconds in a period.
type Repeated = (&'static str, Range<i64>, usize);

/// Reads the last 400 lines every 20 seconds. Returns the times of the readings with a wanted message that goes on.
fn times_with(log: &[Repeated], is_wanted: fn(&NewMessage<'_>) -> bool) -> Vec<i64> {
    let repeated = |(text, period, step): &Repeated| -> Vec<Line> {
        period.clone().step_by(*step).flat_map(|time| written(time, text)).collect()
    };
    let mut lines: Vec<Line> = log.iter().flat_map(repeated).collect();
    lines.sort_by_key(|line| line.time);
    let mut memory = LogMemory::default();
    let has_it = |now: &i64| {
        let end = lines.partition_point(|line| line.time < at(*now));
        memory.follow(&lines[end.saturating_sub(400)..end], end <= 400, at(*now));
        memory.new_messages().any(|message| message.goes_on && is_wanted(&message))
    };
    (0..4000).step_by(20).filter(has_it).collect()
}

fn new_errors(log: &[Repeated]) -> Vec<i64> {
    times_with(log, |message| message.kind == MessageKind::Error)
}

fn failures(log: &[Repeated]) -> Vec<i64> {
    times_with(log, |message| message.has_replaced_work)
}

#[test]
fn an_error_is_new_from_its_third_or_fourth_burst_until_it_ceases() {
    assert_eq!(new_errors(&[(WORK, 0..4000, 20), (ERROR, 3000..3200, 10)]), Vec::from_iter((3040..=3220).step_by(20)));
    assert_eq!(new_errors(&[(WORK, 0..4000, 20), (ERROR, 1000..1200, 20)]).first(), Some(&1080));
}

#[test]
fn an_error_with_long_pauses_has_ceased_two_minutes_after_its_last_message() {
    assert_eq!(new_errors(&[(WORK, 0..4000, 20), (ERROR, 3000..3501, 100)]).last(), Some(&3620));
}

#[test]
fn a_usual_error_is_new_only_when_it_becomes_much_more_frequent() {
    for pause in [1, 15, 100] {
        assert_eq!(new_errors(&[(ERROR, 0..4000, pause)]), [0; 0], "every {pause} s");
    }
    assert_eq!(new_errors(&[(ERROR, 0..4000, 15), (ERROR, 2000..2200, 14)]), [0; 0]);
    let flood = new_errors(&[(ERROR, 0..4000, 15), (ERROR, 2000..2200, 1)]);
    assert_eq!([1980, 2060, 2300].map(|time| flood.contains(&time)), [false, true, false]);
}

#[test]
fn a_flood_of_a_usual_error_is_over_once_it_has_its_usual_pauses_again() {
    let times = new_errors(&[(ERROR, 0..4000, 70), (ERROR, 2000..2200, 5)]);
    assert!(times.contains(&2100) && times.iter().all(|time| *time < 2400), "{times:?}");
}

#[test]
fn an_error_that_comes_every_ten_minutes_becomes_usual() {
    let log = [600, 1200, 1800, 2400, 3000, 3600].map(|start| (ERROR, start..start + 40, 10));
    let times = new_errors(&log);
    assert!(times.contains(&640) && times.iter().all(|time| *time < 2400), "{times:?}");
}

#[test]
fn lines_that_a_flood_hides_are_no_evidence_that_the_work_has_ceased() {
    let mut memory = LogMemory::default();
    let work = Vec::from_iter((0..1000).step_by(20).flat_map(|time| written(time, WORK)));
    memory.follow(&work[..1], true, at(1));
    memory.follow(&work, true, at(1000));
    for now in (1010..1300).step_by(10) {
        memory.follow(&written(now, ERROR), false, at(now));
    }
    assert_eq!(Vec::from_iter(memory.new_messages().map(|error| error.has_replaced_work)), [false]);
}

#[test]
fn an_error_in_place_of_the_usual_message_is_a_failure_until_this_returns() {
    let log = [(WORK, 0..1000, 20), (ERROR, 1000..1200, 20), (WORK, 1200..4000, 20)];
    assert_eq!(failures(&log), Vec::from_iter((1080..=1200).step_by(20)));
}

#[test]
fn the_same_failure_is_noticed_a_second_time() {
    let log = [(WORK, 0..1000, 1), (ERROR, 1000..1200, 1), (WORK, 1200..2000, 1), (ERROR, 2000..4000, 1)];
    let times = failures(&log);
    assert_eq!([1100, 1500, 2060, 3980].map(|time| times.contains(&time)), [true, false, true, true]);
}

#[test]
fn a_failure_returns_after_a_quiet_time_unless_the_work_has_returned() {
    for (work, want) in [(0..0, true), (1300..1301, false)] {
        let log = [(WORK, 0..1000, 20), (ERROR, 1000..1200, 20), (WORK, work, 1), (ERROR, 1400..4000, 20)];
        let times = failures(&log);
        assert_eq!([1100, 3980].map(|time| times.contains(&time)), [true, want]);
    }
}

#[test]
fn a_limit_is_an_error_whatever_its_level_is_unless_a_client_has_chosen_the_words() {
    assert_ne!(new_errors(&[(LIMIT, 1000..1100, 10)]), [0; 0]);
    assert_eq!(new_errors(&[("INFO no user <out of memory>", 1000..1100, 10)]), [0; 0]);
}

#[test]
fn a_line_without_a_level_is_an_error_only_if_it_reports_a_failure() {
    let cases = [
        ("the backup of the volume photos has failed", true),
        ("worker 0 failed", true),
        ("Done. PASS=24 WARN=0 ERROR=2 SKIP=0", true),
        ("write failed: 0 bytes left", true),
        ("Done. PASS=24 WARN=0 ERROR=0 SKIP=0", false),
        ("24 passed, 0 failed", false),
        (
            "2027/01/05 21:04:04 HTTPRequest [I] router: completed GET /.env for 10.0.0.2:377, 404 Not Found in 4ms",
            false,
        ),
        ("2027/01/05 21:04:04 cmd/web.go:205:serveInstalled() [E] the lock is taken", true),
        ("command exited without error", false),
        (r#"{"request":"GET /explore?level=error HTTP/2.0","status":200}"#, false),
    ];
    for (text, is_error) in cases {
        let log = [("the backup of the volume photos has finished", 0..1000, 10), (text, 1000..1200, 10)];
        assert_eq!(!new_errors(&log).is_empty(), is_error, "{text}");
    }
}

#[test]
fn errors_that_differ_in_the_values_of_their_keys_are_one_error() {
    let texts = [
        "ERROR no flight: from=rome to=oslo",
        "ERROR no flight: from=bern to=lima",
        "ERROR no flight: from=riga to=kyiv",
    ];
    let log = [(texts[0], 3000..3001, 1), (texts[1], 3010..3011, 1), (texts[2], 3020..3021, 1)];
    assert_ne!(new_errors(&log), [0; 0]);
}

#[test]
fn half_of_the_evidence_is_no_failure() {
    let wrong_password = "warning: SASL LOGIN authentication failed";
    let cases: [(&str, &[Repeated]); 10] = [
        ("a scan beside the work", &[(WORK, 0..4000, 20), (ERROR, 1000..4000, 5)]),
        ("the end of the day", &[(WORK, 0..1000, 20)]),
        ("a scan at night", &[(WORK, 0..1000, 20), (ERROR, 1500..4000, 5)]),
        ("a scan that outlasts the day", &[(WORK, 0..1000, 20), (ERROR, 900..4000, 5)]),
        ("a scan after a session", &[(WORK, 600..1000, 20), (ERROR, 1000..4000, 5)]),
        ("a usual error", &[(WORK, 0..1000, 20), (ERROR, 0..4000, 20)]),
        ("wrong passwords", &[(WORK, 0..1000, 20), (wrong_password, 1000..4000, 20)]),
        ("an old password", &[(WORK, 0..1000, 20), ("ERROR Disconnected (auth failed, 1 attempts)", 1000..4000, 20)]),
        ("a monitor that leaves", &[(r#""GET / HTTP/1.1" 200"#, 0..1000, 20), (ERROR, 1000..4000, 20)]),
        ("a proxy", &[(r#""GET / HTTP/1.1" 200"#, 0..1000, 20), (r#""GET / HTTP/1.1" 502"#, 1000..4000, 20)]),
    ];
    for (what, log) in cases {
        assert_eq!(failures(log), [0; 0], "{what}");
    }
}

#[test]
fn a_full_memory_notices_two_new_errors_that_alternate() {
    let word = |number: u8| String::from_iter([b'g' + number / 16, b'g' + number % 16].map(char::from));
    let usual = |time| {
        let texts = (0..127).map(move |number| format!("INFO {0}x {0}y {0}z", word(number)));
        texts.flat_map(move |text| written(time, &text))
    };
    let mut memory = LogMemory::default();
    memory.follow(&Vec::from_iter(usual(0).chain(usual(20))), true, at(1000));
    for time in (1010..1100).step_by(10) {
        let lines = [written(time, "ERROR the queue is gone"), written(time + 1, "ERROR giving up after 3 attempts")];
        memory.follow(&lines.concat(), true, at(time + 2));
    }
    assert_eq!(memory.new_messages().filter(|message| message.goes_on).count(), 2);
}

#[test]
fn a_further_replica_notices_the_error_that_is_new_in_the_first_one() {
    let errors = |period: Range<i64>| Vec::from_iter(period.step_by(10).flat_map(|time| written(time, ERROR)));
    let mut first = LogMemory::default();
    first.follow(&[], true, at(0));
    first.follow(&errors(1000..2000), true, at(2000));
    let mut second = first.for_other_replica();
    second.follow(&errors(2010..2100), true, at(2100));
    assert!(second.new_messages().any(|message| message.goes_on));
}
