//! The logs of a demo. A line depends only on its container and its time, so all readers see the same log.

use std::future::ready;
use std::time::Duration;

use futures_util::stream;
use host_controls::{
    ContainerPhase, ContainerState, ControlError, ControlFuture, HostControls, LogOptions, Output, OutputChannel,
    OutputStream,
};
use logs::QuotedMessage;
use probe::schedule::read_clocks;
use tokio::sync::watch;
use tokio::task::coop::consume_budget;
use tokio::time::sleep;
use topology::model::fact::Container;
use topology::model::kind::Kind;
use topology::model::text::stable_hash;
use topology::{Cluster, ContainerId, Timestamp};

/// Milliseconds between two messages.
const INTERVAL_MS: u64 = 900;

/// A log goes back at most this many milliseconds.
const KEPT_MS: u64 = 6 * 3_600_000;

/// The last message of a container that has run out of memory.
const LAST_MESSAGE: &str = "ERROR out of memory: cannot allocate 256 MB to merge the index products";

/// The messages of one kind of program. `#` stands for a number.
struct Style {
    usual: &'static [&'static str],
    warning: &'static str,
    error: &'static str,
}

const STYLES: [Style; 3] = [
    Style {
        usual: &[
            r#"{"level":"info","msg":"request served","method":"GET","path":"/products/#","status":200,"ms":#}"#,
            r#"{"level":"info","msg":"request served","method":"POST","path":"/cart","status":201,"ms":#}"#,
            r#"{"level":"debug","msg":"cache hit","key":"product:#"}"#,
        ],
        warning: r#"{"level":"warn","msg":"slow query","table":"orders","ms":1#}"#,
        error: r#"{"level":"error","msg":"request failed","path":"/checkout","error":"the card was declined","order":#}"#,
    },
    Style {
        usual: &[r#"level=info msg="batch written" rows=# ms=#"#, r#"level=debug msg="connection reused" id=#"#],
        warning: r#"level=warn msg="the queue is growing" length=1#"#,
        error: r#"level=error msg="cannot send a batch" err="i/o timeout" attempt=1 rows=#"#,
    },
    Style {
        usual: &["INFO job # done in # ms", "INFO fetched # items from the queue"],
        warning: "WARNING job # needs a second attempt",
        error: "ERROR job # has failed\n\
                Traceback (most recent call last):\n  \
                File \"/app/worker.py\", line 41, in run\n    total = price(order)\n  \
                File \"/app/prices.py\", line 12, in price\n    return RATES[order.currency] * order.amount\n\
                KeyError: 'CHF'",
    },
];

/// The controls of the hosts of a demo. They have only logs.
pub(crate) struct DemoLogs(pub(crate) watch::Receiver<Cluster>);

impl DemoLogs {
    fn find(&self, id: &str) -> Result<Container, ControlError> {
        let cluster = self.0.borrow();
        let on_any_host = |id| cluster.hosts().find_map(|(_, host)| host.graph.containers.get(&id));
        let found = ContainerId::new(id).ok().and_then(on_any_host).map(|container| Container::clone(container));
        found.ok_or_else(|| ControlError::NotFound("the demo has no such container".to_owned()))
    }
}

impl HostControls for DemoLogs {
    fn container(&self, id: &str) -> ControlFuture<'_, ContainerState> {
        Box::pin(ready(self.find(id).map(|container| ContainerState {
            id: container.id.to_string(),
            phase: if container.state.is_running() { ContainerPhase::Running } else { ContainerPhase::Exited },
            name: container.name,
            tty: false,
            open_stdin: false,
            controls_host: None,
        })))
    }

    fn logs(&self, id: &str, options: LogOptions) -> ControlFuture<'_, OutputStream> {
        Box::pin(ready(self.find(id).map(|container| log(container, options))))
    }

    /// The number of a quote is the time of the crash.
    fn quote(&self, id: &str, number: u64) -> Option<QuotedMessage> {
        let time = Timestamp(first_message_since(id, number.saturating_sub(INTERVAL_MS))).exact();
        Some(QuotedMessage {
            time,
            headline: LAST_MESSAGE.into(),
            gist: LAST_MESSAGE.into(),
            lines: Vec::new(),
            class: Kind::OutOfMemory,
        })
    }
}

fn log(container: Container, options: LogOptions) -> OutputStream {
    let now = read_clocks().at.0;
    let ended_at = container.last_exit.filter(|_| !container.state.is_running()).map(|exit| exit.at.0);
    let end = ended_at.unwrap_or(now);
    let length_ms = options.tail.map_or(KEPT_MS, |tail| KEPT_MS.min(u64::from(tail) * INTERVAL_MS));
    let since = u64::try_from(options.since).unwrap_or(0).saturating_mul(1000);
    let start = end.saturating_sub(length_ms).max(container.created_at.0).max(since);
    let first = first_message_since(container.id.as_str(), start);
    Box::pin(stream::unfold((first, container), move |(at, container)| async move {
        // A search runs between two messages, and must leave time for other requests.
        consume_budget().await;
        if at > end && !options.follow {
            return None;
        }
        if at > end {
            let wait_ms = if ended_at.is_some() { u64::MAX } else { at.saturating_sub(read_clocks().at.0) };
            sleep(Duration::from_millis(wait_ms)).await;
        }
        Some((Ok(message(&container, Timestamp(at), options.timestamps)), (at + INTERVAL_MS, container)))
    }))
}

/// The time of the first message of a container at or after `start`, in milliseconds.
fn first_message_since(id: &str, start: u64) -> u64 {
    let offset = stable_hash(id) % INTERVAL_MS;
    (start.saturating_sub(offset).div_ceil(INTERVAL_MS)).saturating_mul(INTERVAL_MS).saturating_add(offset)
}

fn message(container: &Container, at: Timestamp, has_time: bool) -> Output {
    let choose = |text: &str, count: usize| usize::try_from(stable_hash(text) % count as u64).unwrap_or(0);
    let style = &STYLES[choose(&container.image, STYLES.len())];
    let seed = format!("{} {}", at.0, container.id);
    let text = match choose(&seed, 101) {
        _ if container.last_exit.is_some_and(|exit| at.0 + INTERVAL_MS >= exit.at.0) => LAST_MESSAGE,
        0 => style.error,
        1..4 => style.warning,
        other => style.usual[other % style.usual.len()],
    };
    let time = if has_time { format!("{:.9} ", at.exact()) } else { String::new() };
    let text = text.replace('#', &(100 + choose(&seed, 397)).to_string());
    let lines: String = text.lines().flat_map(|line| [&time, line, "\n"]).collect();
    Output { channel: OutputChannel::Stdout, bytes: lines.into() }
}
