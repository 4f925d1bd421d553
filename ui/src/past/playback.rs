//! Plays the recording in real time, for a WebSocket with `timestamp`. A playback publishes clusters as the hub does, so an ordinary live
//! view can follow it.

use std::sync::Arc;
use std::time::Duration;

use history::recording::Replay;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::DropGuard;
use topology::{Cluster, Timestamp};
use tracing::debug;

use super::{Past, PastError};
use crate::http::client::Client;
use crate::past::PastApi;
use crate::server::clock::ViewClock;
use crate::views::live::LiveViews;

/// Maximum number of playbacks. Each has a replay of its own, which needs about as much memory as the live cluster.
pub(super) const PLAYBACKS_MAX: usize = 4;

/// Time between two steps of a playback. This is the default interval of the WebSocket in Weave Scope.
const STEP: Duration = Duration::from_secs(1);

/// Starts a playback at `from`. Returns its views, and a guard that ends it. The views also end if the recording cannot be read, or if
/// another client needs the permit.
pub(crate) async fn play(
    api: &Arc<PastApi>,
    client: Client,
    from: Timestamp,
) -> Result<(Arc<LiveViews>, DropGuard), PastError> {
    let past = api.past()?.clone();
    let stop = api.server.stop.child_token();
    let permit = past.playbacks.take_until(client, stop.clone()).ok_or(PastError::TooManyPlaybacks(PLAYBACKS_MAX))?;
    let (replay, first) = step(&past, client, Replay::new(past.recording.clone()), from).await?;
    let (clusters, reader) = watch::channel(first);
    let clock = ViewClock::playing_from(from);
    let playing = stop.clone().run_until_cancelled_owned(async move {
        let _permit = permit;
        let Err(error) = publish(&past, client, replay, clock, &clusters).await;
        debug!(%error, "a playback has ended");
    });
    api.server.tasks.spawn(playing);
    let views = LiveViews::new(reader, clock, api.server.tasks.clone(), api.server.metrics.clone(), 1);
    Ok((Arc::new(views), stop.drop_guard()))
}

/// Publishes the cluster at the time of `clock`, until this fails.
async fn publish(
    past: &Past,
    client: Client,
    mut replay: Replay,
    clock: ViewClock,
    clusters: &watch::Sender<Cluster>,
) -> Result<std::convert::Infallible, PastError> {
    loop {
        sleep(STEP).await;
        let cluster;
        (replay, cluster) = step(past, client, replay, clock.now()).await?;
        clusters.send_replace(cluster);
    }
}

async fn step(past: &Past, client: Client, mut replay: Replay, at: Timestamp) -> Result<(Replay, Cluster), PastError> {
    let moved = past.queue.run(client, move || replay.go_to(at).map(|moment| (replay, moment.cluster)));
    Ok(moved.await??)
}
