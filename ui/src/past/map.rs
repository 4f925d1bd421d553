//! `GET /api/history/map`: one message in the format of `/api/live` that leads to a past moment. A client that names its last position
//! gets only the difference, whether it goes forward or back.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use history::recording::{Direction, Moment, Recording};
use serde::Serialize;
use tokio::task::spawn_blocking;
use topology::{HostId, Timestamp, ViewKind, ViewOptions};
use utoipa::ToSchema;

use super::PastError;
use super::replays::ViewedReplay;
use crate::http::client::Client;
use crate::http::encoding::shared_json::SharedJson;
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::Params;
use crate::http::shared_params::{At, Continued, Filters, OfView};
use crate::past::PastApi;
use crate::past::time::PastTime;
use crate::server::clock;
use crate::server::metrics::MessageTrigger;
use crate::views::live::{NumberedMessages, StatePosition, StreamMessage, ViewMessages as _};
use crate::views::params::{kind_in_query, refuse_search};

/// Maximum number of streams of one replay. A client whose stream was dropped gets the whole view.
const STREAMS_MAX: usize = 4;

/// Maximum number of changes that one `move` examines. If none of them alters the view, the response shows the last one.
const CHANGES_PER_MOVE_MAX: usize = 32;

/// The streams of one replay, the least recently used first.
#[derive(Default)]
pub(super) struct MapStreams(VecDeque<MapStream>);

/// The view of one client.
struct MapStream {
    view: (ViewKind, ViewOptions),
    messages: NumberedMessages,
    /// The moment that `messages` show.
    shown: Option<Moment>,
    /// The moment of the change before `shown`, after a step back. The next step back needs it again.
    earlier: Option<Moment>,
}

#[derive(Clone, Copy)]
struct MapRequest {
    view: (ViewKind, ViewOptions),
    at: Timestamp,
    direction: Option<Direction>,
    since: Option<StatePosition>,
    /// Whether the metrics of unchanged nodes and of edges are updated too. This reads the flows of all hosts, which takes longer than the
    /// rest of a step. Live views also send the structure first.
    trigger: MessageTrigger,
    now: Timestamp,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "camelCase")]
struct PastMap<'a> {
    #[serde(flatten)]
    message: StreamMessage<'a>,
    /// The moment.
    timestamp: String,
    /// With `move`: there is no further change.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    at_end: bool,
    /// Whether the peer recorded at this moment.
    recorded: bool,
    /// The hosts of which the history has no data at this moment.
    unknown_hosts: Vec<UnknownHost<'a>>,
}

#[derive(Serialize, ToSchema)]
struct UnknownHost<'a> {
    id: &'a HostId,
    name: &'a str,
}

/// A view at a past moment, as the difference from the last one of the client.
#[utoipa::path(get, path = "/api/history/map", responses((status = 200, body = PastMap<'_>)),
    params(
        OfView, Filters, At, Continued,
        ("move" = Option<String>, Query, description = "`earlier` or `later`: the nearest change of the view instead."),
        ("only" = Option<String>, Query, description = "`structure` omits the metrics of edges and of unchanged nodes."),
    ))]
pub(crate) async fn serve(
    State(api): State<Arc<PastApi>>,
    client: Client,
    time: PastTime,
    Params(query): Params,
) -> Result<Response, ApiError> {
    let past = api.past()?;
    let request = MapRequest::parse(query, time, clock::now())?;
    let lease = past.replays.lease(past.queue.wait(client).await, request.at, request.since);
    let recording = past.recording.clone();
    let (_, (response, replaced)) = lease.run(move |replay| request.respond(&recording, replay)).await?;
    // Freeing the replaced facts and edges takes a tenth of a step. The client need not wait for this.
    spawn_blocking(move || drop(replaced));
    Ok(response)
}

impl MapRequest {
    fn parse(mut query: BTreeMap<String, String>, time: PastTime, now: Timestamp) -> Result<Self, ApiError> {
        let kind = kind_in_query(&mut query)?;
        refuse_search(kind, &query)?;
        let direction = match query.get("move").map(String::as_str) {
            None => None,
            Some("earlier") => Some(Direction::Earlier),
            Some("later") => Some(Direction::Later),
            Some(other) => return Err(bad_parameter("move", other, "it is `earlier` or `later`")),
        };
        let trigger = match query.get("only").map(String::as_str) {
            None => MessageTrigger::MetricsInterval,
            Some("structure") => MessageTrigger::Structure,
            Some(other) => return Err(bad_parameter("only", other, "it is `structure`")),
        };
        let since = query.get("since").and_then(|position| position.parse().ok());
        Ok(Self {
            view: (kind, ViewOptions::from_query(kind, &query)),
            at: time.0.unwrap_or(now),
            direction,
            since,
            trigger,
            now,
        })
    }

    /// Also returns the moment that the client had before.
    fn respond(
        self,
        recording: &Recording,
        replay: &mut ViewedReplay,
    ) -> Result<(Response, Option<Moment>), PastError> {
        let mut stream = replay.streams.take(self.view, self.since);
        let replaced = stream.shown.clone();
        let change = match self.direction {
            Some(direction) => self.nearest_change(direction, recording, replay, &mut stream)?,
            None => None,
        };
        let at = change.unwrap_or(self.at);
        let has_stepped_back = change.is_some() && self.direction == Some(Direction::Earlier);
        if !has_stepped_back && replaced.as_ref().is_none_or(|replaced| replaced.at != at) {
            stream.earlier = None;
        }
        let moment = match stream.shown.take() {
            Some(moment) if change == Some(moment.at) => moment,
            _ => replay.go_to(at)?,
        };
        // A step back has moved the replay further. The next requests of the page are about this moment.
        replay.show(&moment);
        stream.messages.update(&moment.cluster, self.trigger);
        let document = PastMap {
            message: stream.messages.document_since(self.since, at),
            timestamp: at.to_string(),
            at_end: self.direction.is_some() && change.is_none(),
            recorded: moment.is_recorded,
            unknown_hosts: moment.unknown.iter().map(|host| UnknownHost { id: &host.id, name: &host.name }).collect(),
        };
        let response = SharedJson::new(&document).into_response();
        stream.shown = Some(moment);
        replay.streams.put(stream);
        Ok((response, replaced))
    }

    /// The nearest moment at which the view changed. The recording does not know the options of the view, so this function looks at the
    /// view before and after each change.
    fn nearest_change(
        self,
        direction: Direction,
        recording: &Recording,
        replay: &mut ViewedReplay,
        stream: &mut MapStream,
    ) -> Result<Option<Timestamp>, PastError> {
        let next_from = |at| recording.nearest_change(at, direction, self.view.0);
        let mut passed = self.at;
        for _ in 0..CHANGES_PER_MOVE_MAX {
            let Some(change) = next_from(passed)?.filter(|change| *change <= self.now) else { return Ok(None) };
            let [before, after] = match direction {
                Direction::Later => [stream.moment_at(passed, replay)?, stream.moment_at(change, replay)?],
                Direction::Earlier => {
                    let after = stream.moment_at(change, replay)?;
                    let before = stream.moment_at(next_from(change)?.unwrap_or_default(), replay)?;
                    [stream.earlier.insert(before).clone(), after]
                }
            };
            stream.show(before);
            if stream.show(after) {
                return Ok(Some(change));
            }
            passed = change;
        }
        Ok(Some(passed))
    }
}

impl MapStream {
    /// Moves the replay only if the stream does not have the moment.
    fn moment_at(&self, at: Timestamp, replay: &mut ViewedReplay) -> Result<Moment, PastError> {
        let known = self.shown.iter().chain(&self.earlier).find(|moment| moment.at == at);
        known.map_or_else(|| replay.go_to(at), |moment| Ok(moment.clone()))
    }

    /// Shows the structure of a moment. Returns whether it differs.
    fn show(&mut self, moment: Moment) -> bool {
        self.messages.update(&self.shown.insert(moment).cluster, MessageTrigger::Structure)
    }
}

impl MapStreams {
    /// Whether `position` is a state of one of these streams.
    pub(super) fn contains(&self, position: StatePosition) -> bool {
        self.0.iter().any(|stream| stream.messages.has(position))
    }

    /// Removes and returns the stream that a client continues. Returns a new one if it is not here, or shows another view.
    fn take(&mut self, view: (ViewKind, ViewOptions), since: Option<StatePosition>) -> MapStream {
        let index = since.and_then(|since| self.0.iter().position(|stream| stream.messages.has(since)));
        let continued = index.and_then(|index| self.0.remove(index)).filter(|stream| stream.view == view);
        continued.unwrap_or_else(|| MapStream {
            view,
            messages: NumberedMessages::new(view.0, view.1),
            shown: None,
            earlier: None,
        })
    }

    fn put(&mut self, stream: MapStream) {
        if self.0.len() == STREAMS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(stream);
    }
}
