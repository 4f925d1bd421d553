//! `scope changes --follow`: prints the recent changes of all hosts in the order of time, and then each new one.

use std::collections::HashSet;
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail, ensure};
use api::client::ApiRequest;
use api::queries::{GapEvent, HostEvent, QueryResponse};
use history::changes::{Change, ChangeFilter, ChangeKind, End, NewConnection};
use http_body_util::BodyExt as _;
use hyper::Method;
use hyper::body::Incoming;
use serde_json::json;
use topology::Timestamp;

use super::wording::described;
use crate::args::ChangesArgs;
use crate::client::host_responses::{HistoryQuery, HostResponses, name, note};
use crate::client::local_peer::{self, block_on};
use crate::output::stdout::print_line_if_read;

/// Maximum size of an event. The peer sends at most 8 KiB.
const EVENT_BYTES_MAX: usize = 1 << 20;

/// Prints the response to `recent`, and then new changes. Returns when nobody reads the output any more.
pub(super) fn follow(recent: &HistoryQuery, args: &ChangesArgs) -> Result<ExitCode> {
    let peer = local_peer::find(&args.ask.reach.running)?;
    let json = args.ask.json.is_set;
    let filter = if args.new_outside { ChangeFilter::NewDestinations } else { ChangeFilter::All };
    block_on(async {
        // The stream starts first, so that no change falls between the two requests.
        let stream = peer.send(ApiRequest::new(Method::GET, "/api/events")).await?.into_body();
        let responses = HostResponses::from(peer.get::<QueryResponse>(&recent.path).await?);
        for change in responses.rows.iter().rev() {
            print_line_if_read(line(change, json))?;
        }
        // A host that has not responded is named, but does not end the stream.
        let _ = responses.explain(recent);
        let printed = responses.rows.into_iter().map(ChangeId::of).collect();
        print_stream(stream, filter, printed, json).await?;
        Ok(ExitCode::SUCCESS)
    })
}

/// Prints the changes in the stream that match `filter`, except those that were `printed` before.
async fn print_stream(
    mut stream: Incoming,
    filter: ChangeFilter,
    mut printed: HashSet<ChangeId>,
    json: bool,
) -> Result<()> {
    let mut decoder = EventDecoder::default();
    while let Some(frame) = stream.frame().await {
        let Ok(bytes) = frame.context("the connection to the peer was lost")?.into_data() else { continue };
        for event in decoder.push(&bytes)? {
            match event {
                Event::Change(change) if !filter.matches(&change) => {}
                Event::Change(change) if printed.remove(&ChangeId::of(Change::clone(&change))) => {}
                Event::Change(change) => {
                    if !print_line_if_read(line(&change, json))? {
                        return Ok(());
                    }
                }
                Event::Note(text) => note(&text),
            }
        }
    }
    bail!("the peer has ended the stream, probably because it has stopped")
}

fn line(change: &Change, json: bool) -> String {
    if json {
        return json!(change).to_string();
    }
    let [kind, what, detail] = described(change);
    format!("{}  {kind:<14}  {what}  {detail}", Timestamp(change.at.0 / 1000 * 1000)).trim_end().to_owned()
}

/// Identifies a change. Its time is left out for a connection, because the peer converts it with the current offset of a clock.
#[derive(Debug, PartialEq, Eq, Hash)]
enum ChangeId {
    Connection(NewConnection),
    Other(u64, ChangeKind, End, String),
}

impl ChangeId {
    fn of(change: Change) -> Self {
        match change.connection.filter(|_| change.detail.is_empty()) {
            Some(connection) => Self::Connection(connection),
            None => Self::Other(change.at.0, change.kind, change.subject, change.detail),
        }
    }
}

/// An event of `/api/events`.
#[derive(Debug, PartialEq, Eq)]
enum Event {
    Change(Box<Change>),
    /// Something about the stream itself, as text for people.
    Note(String),
}

/// Splits the stream of server-sent events, as a peer writes it.
#[derive(Debug, Default)]
struct EventDecoder {
    /// The beginning of the next event.
    rest: Vec<u8>,
}

impl EventDecoder {
    /// The events that these bytes complete. Comments and unknown events are left out.
    fn push(&mut self, bytes: &[u8]) -> Result<Vec<Event>> {
        self.rest.extend_from_slice(bytes);
        let end = self.rest.windows(2).rposition(|pair| pair == b"\n\n").map_or(0, |start| start + 2);
        let complete: Vec<u8> = self.rest.drain(..end).collect();
        ensure!(self.rest.len() <= EVENT_BYTES_MAX, "the peer has sent an event that is too large");
        Ok(String::from_utf8_lossy(&complete).split("\n\n").filter_map(Event::parse).collect())
    }
}

impl Event {
    fn parse(text: &str) -> Option<Self> {
        let field = |prefix: &str| text.lines().find_map(|line| line.strip_prefix(prefix));
        let data = field("data: ")?;
        let text = match field("event: ")? {
            "change" => return serde_json::from_str(data).ok().map(Self::Change),
            "host" => match serde_json::from_str(data).ok()? {
                HostEvent { name: host, reason: Some(reason), .. } => {
                    format!("no response from {}: {reason}", name(&host))
                }
                HostEvent { name: host, .. } => format!("{} responds again", name(&host)),
            },
            "gap" => {
                let gap: GapEvent = serde_json::from_str(data).ok()?;
                let missed = gap.missed.map_or("some".to_owned(), |missed| missed.to_string());
                let of = gap.name.map_or_default(|host| format!(" of {}", name(&host)));
                format!("{missed} changes{of} were skipped; `scope changes` lists them")
            }
            _ => return None,
        };
        Some(Self::Note(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::host_responses::tests::service;

    fn change() -> Change {
        let change = json!({ "at": "2026-11-22T11:58:00.750Z", "kind": "container-stopped", "subject": service("db"), "detail": "ä\n" });
        serde_json::from_value(change).expect("a change")
    }

    #[test]
    fn an_event_is_one_line() {
        assert_eq!(line(&change(), false), r"2026-11-22T11:58:00Z  stopped         db1/shop/db  ä\u000a");
        assert_eq!(serde_json::from_str::<Change>(&line(&change(), true)).expect("JSON"), change());
    }

    #[test]
    fn the_stream_can_arrive_in_pieces_of_any_size() {
        let events = [
            ("change", json!(change())),
            ("host", json!({ "id": "b", "name": "db2", "state": "silent", "reason": "why" })),
            ("unknown", json!({})),
            ("host", json!({ "id": "b", "name": "db2", "state": "responding", "reason": null })),
            ("gap", json!({ "name": "db2", "missed": 7 })),
        ];
        let stream = events.map(|(name, data)| format!(":\n\nid: 1-1\nevent: {name}\ndata: {data}\n\n")).concat();
        let notes = [
            "no response from db2: why",
            "db2 responds again",
            "7 changes of db2 were skipped; `scope changes` lists them",
        ];
        let want: Vec<_> =
            [Event::Change(change().into())].into_iter().chain(notes.map(|note| Event::Note(note.into()))).collect();
        for size in [1, 7, stream.len()] {
            let mut decoder = EventDecoder::default();
            let pieces = stream.as_bytes().chunks(size);
            assert_eq!(pieces.flat_map(|piece| decoder.push(piece).expect("a small event")).collect::<Vec<_>>(), want);
        }
        assert!(EventDecoder::default().push(&vec![b'x'; EVENT_BYTES_MAX + 1]).is_err());
    }
}
