//! The recent events of all hosts, as text. It does no IO.

use std::collections::{BTreeMap, VecDeque};

use api::queries::{GapEvent, HostEvent};
use axum::body::Bytes;
use history::changes::Change;
use rpc::queries::AskedHost;
use serde::Serialize;
use topology::HostId;

/// Maximum size of the events in the log. This is room for about 3,000.
const BYTES_MAX: usize = 2 << 20;

/// Maximum size of a change. A larger one counts as missed, so that a host cannot empty the log with a few changes.
const CHANGE_BYTES_MAX: usize = 8 * 1024;

/// The recent events. Position n is the state after n events.
#[derive(Debug)]
pub(super) struct EventLog {
    /// Distinguishes the positions of this log from those of earlier ones.
    id: u32,
    /// The position before the first entry.
    start: u64,
    entries: VecDeque<Bytes>,
    bytes: usize,
    /// The event `host` of each host that is silent now.
    silent: BTreeMap<HostId, HostEvent>,
}

impl EventLog {
    pub(super) fn new(id: u32) -> Self {
        Self { id, start: 0, entries: VecDeque::new(), bytes: 0, silent: BTreeMap::new() }
    }

    /// The first text for a client, and its position. `last_id` is the id of the last event that it has received before.
    pub(super) fn greet(&self, last_id: Option<&str>) -> (Bytes, u64) {
        let own = last_id.and_then(|id| id.strip_prefix(&format!("{:x}-", self.id))?.parse().ok());
        if let Some(position) = own.filter(|position| (self.start..=self.end()).contains(position)) {
            return (Bytes::from_static(b":\n\n"), position);
        }
        let gap = last_id.map(|_| event("gap", &GapEvent::default()));
        let silent = self.silent.values().map(|host| event("host", host));
        let text: String = gap.into_iter().chain(silent).map(|event| event + "\n").collect();
        // With an id, a client can continue here even if it has received no event.
        (format!("{text}{}\n", self.id_line(self.end())).into(), self.end())
    }

    /// The next text for a client at `position`, and its new position. `None` if it has all events.
    pub(super) fn after(&self, position: u64) -> Option<(Bytes, u64)> {
        let Some(index) = position.checked_sub(self.start) else {
            let gap = event("gap", &GapEvent { missed: Some(self.start - position), ..GapEvent::default() });
            return Some((format!("{}{gap}\n", self.id_line(self.start)).into(), self.start));
        };
        Some((self.entries.get(usize::try_from(index).ok()?)?.clone(), position + 1))
    }

    /// Adds the changes of a host. `missed` further ones came before them.
    pub(super) fn add_changes(&mut self, host: &AskedHost, changes: &[Change], missed: u64) {
        let texts = changes.iter().map(|change| event("change", change));
        let (fitting, too_large): (Vec<_>, Vec<_>) = texts.partition(|text| text.len() <= CHANGE_BYTES_MAX);
        let missed = missed.saturating_add(too_large.len() as u64);
        if missed > 0 {
            let gap = GapEvent { id: Some(host.id.clone()), name: Some(host.name.clone()), missed: Some(missed) };
            self.push(&event("gap", &gap));
        }
        for text in fitting {
            self.push(&text);
        }
    }

    /// Notes why a host is silent, or with `None` that it responds. Adds an event if it was the other way before.
    pub(super) fn set_silence(&mut self, host: &AskedHost, reason: Option<&str>) {
        if reason.is_some() == self.silent.contains_key(&host.id) {
            return;
        }
        let state = if reason.is_some() { "silent" } else { "responding" }.to_owned();
        let data = HostEvent { id: host.id.clone(), name: host.name.clone(), state, reason: reason.map(str::to_owned) };
        self.push(&event("host", &data));
        match reason {
            Some(_) => self.silent.insert(host.id.clone(), data),
            None => self.silent.remove(&host.id),
        };
    }

    /// Forgets a host that is no longer on the map.
    pub(super) fn forget(&mut self, host: &HostId) {
        self.silent.remove(host);
    }

    /// The position after the newest event.
    pub(super) fn end(&self) -> u64 {
        self.start + self.entries.len() as u64
    }

    fn push(&mut self, event: &str) {
        let text = Bytes::from(format!("{}{event}\n", self.id_line(self.end() + 1)));
        self.bytes += text.len();
        self.entries.push_back(text);
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes -= oldest.len();
            self.start += 1;
        }
    }

    fn id_line(&self, position: u64) -> String {
        format!("id: {:x}-{position}\n", self.id)
    }
}

/// The lines of an event, without its id and the empty line. JSON escapes all line breaks.
fn event(name: &str, data: &impl Serialize) -> String {
    format!("event: {name}\ndata: {}\n", serde_json::to_string(data).expect("plain data can be serialized"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use topology::ClockOffset;

    use super::*;

    fn host() -> AskedHost {
        AskedHost { id: HostId::new("peer-b").expect("an id"), name: "b".into(), clock: ClockOffset::default() }
    }

    fn change(detail: &str) -> Change {
        let subject = json!({ "kind": "container", "name": "web", "host": "b" });
        let change =
            json!({ "at": "2026-01-01T00:00:00Z", "kind": "container-gone", "subject": subject, "detail": detail });
        serde_json::from_value(change).expect("a change")
    }

    /// Everything that a client gets.
    fn read(log: &EventLog, last_id: Option<&str>) -> String {
        let texts = std::iter::successors(Some(log.greet(last_id)), |(_, position)| log.after(*position));
        texts.map(|(text, _)| String::from_utf8_lossy(&text).into_owned()).collect()
    }

    #[test]
    fn a_client_continues_after_its_last_event_or_learns_of_the_gap() {
        let mut log = EventLog::new(0xab);
        log.add_changes(&host(), &[change("first"), change("second\n\nevent: forged")], 0);
        assert_eq!(read(&log, None), "id: ab-2\n\n");
        let continued = read(&log, Some("ab-1"));
        assert!(continued.starts_with(":\n\nid: ab-2\nevent: change\n") && continued.contains("second"), "{continued}");
        assert_eq!(continued.lines().count(), 6, "{continued}");
        for unknown in ["cd-1", "ab-3", "x"] {
            assert_eq!(read(&log, Some(unknown)), "event: gap\ndata: {\"missed\":null}\n\nid: ab-2\n\n");
        }
    }

    #[test]
    fn the_log_has_a_limit_and_tells_a_slow_client_what_it_has_missed() {
        let mut log = EventLog::new(1);
        log.add_changes(&host(), &[change(&"x".repeat(CHANGE_BYTES_MAX))], 2);
        assert!(read(&log, Some("1-0")).contains(r#""missed":3"#) && log.end() == 1);
        log.add_changes(&host(), &vec![change(&"x".repeat(7000)); 400], 0);
        let (text, position) = log.after(0).expect("a gap");
        assert!(log.bytes <= BYTES_MAX && position > 100, "{} bytes, position {position}", log.bytes);
        assert_eq!(text, format!("id: 1-{position}\nevent: gap\ndata: {{\"missed\":{position}}}\n\n"));
    }

    #[test]
    fn a_silent_host_is_reported_once_and_to_each_new_client() {
        let mut log = EventLog::new(1);
        for reason in [None, Some("lost"), Some("still lost")] {
            log.set_silence(&host(), reason);
        }
        assert!(log.end() == 1 && read(&log, None).contains(r#""state":"silent""#));
        log.set_silence(&host(), None);
        assert!(read(&log, Some("1-1")).contains(r#""state":"responding""#));
        assert_eq!(read(&log, None), "id: 1-2\n\n");
    }
}
