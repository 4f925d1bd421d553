//! The source `systemd`: it follows the services of the host over D-Bus, because a unit that has failed has no processes that could show it.
//!
//! systemd sends a signal with the new properties for each step in the life of a unit. So this source needs no polling, and sees also a
//! crash after which the unit runs again at once. It publishes no facts itself: the process probe joins its [`Units`] with the cgroups.

mod bus;
mod unit;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{Fuse, FusedFuture as _};
use limits::backoff::Backoff;
use probe_base::cgroup::{boot_id, plain_id};
use probe_base::own_container::host_path;
use probe_base::{ProbeUpdate, SourceId, UpdateSender};
use tokio::sync::watch;
use tokio::time::sleep;
use topology::ContainerId;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};
use topology::model::workload::programs::SYSTEMD;

pub use bus::{BusError, Job, Systemd};
pub use unit::UnitState;

use bus::{Event, Properties};
use unit::Unit;

/// This directory exists if systemd is the init system of the host (sd_booted(3)).
const BOOTED: &str = "/run/systemd/system";

/// Maximum number of services. At this limit, those that were stopped are forgotten.
const UNITS_MAX: usize = 4096;

/// The signals within this time are published together. A restart passes through several states.
const SETTLING: Duration = Duration::from_millis(200);

/// The last states stay valid if the next attempt to connect follows within this time.
const STATES_KEPT: Duration = Duration::from_secs(4);

/// The services of the host, by the IDs of their facts. `None` while this source has not read them.
pub type Units = Option<Arc<BTreeMap<ContainerId, UnitState>>>;

/// Follows systemd until the hub has ended. It connects again if systemd executes itself again, as it does for an upgrade.
pub async fn run(proc_root: PathBuf, units: watch::Sender<Units>, updates: UpdateSender) {
    let report = async |state, mode: SourceMode, reason: String| {
        let status = SourceStatus { state, mode, reason };
        updates.send(ProbeUpdate::Status(SourceId::Systemd, status)).await.is_ok()
    };
    if !Path::new(&host_path(BOOTED)).exists() {
        let reason = "this host has no systemd: programs have no exit codes, logs and controls";
        report(SourceState::Off, SourceMode::Absent, reason.to_owned()).await;
        return;
    }
    let boot_id = boot_id(&proc_root);
    let mut follower = Follower { boot_id, units, known: BTreeMap::new(), unread: BTreeMap::new(), has_booted: false };
    let mut backoff = Backoff::default();
    loop {
        let Err(error) = async {
            let systemd = Systemd::connect().await?;
            backoff.succeeded(Instant::now());
            report(SourceState::Ok, "dbus".into(), String::new()).await;
            follower.follow(&systemd).await
        }
        .await;
        if !report(SourceState::Off, SourceMode::None, error.to_string()).await {
            return;
        }
        let delay = backoff.failed(Instant::now());
        if delay > STATES_KEPT {
            follower.units.send_replace(None);
        }
        sleep(delay).await;
    }
}

struct Follower {
    boot_id: String,
    units: watch::Sender<Units>,
    /// By the path of the unit's object.
    known: BTreeMap<String, Unit>,
    /// The units whose properties must be read, each with the extent.
    unread: BTreeMap<String, Extent>,
    /// Whether systemd has started all units of the boot.
    has_booted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    All,
    /// The state is known from a signal, which can be newer than the response.
    Settings,
}

impl Follower {
    /// The signals must be read all the time, because a response can wait behind them.
    async fn follow(&mut self, systemd: &Systemd) -> Result<std::convert::Infallible, BusError> {
        let mut events = systemd.signals("").await?;
        let mut listing = Box::pin(systemd.services().fuse());
        let mut reading = Box::pin(Fuse::terminated());
        let mut settling = Box::pin(Fuse::terminated());
        loop {
            if reading.is_terminated()
                && let Some(path) = self.unread.keys().next().cloned()
            {
                reading.set(async move { (systemd.properties(&path).await, path) }.fuse());
            }
            tokio::select! {
                biased;
                event = events.next_event() => match event? {
                    Event::Booted => self.has_booted = true,
                    Event::Changed { path, properties, is_last } => self.take_change(path, &properties, is_last),
                    Event::Removed(path) if self.known.get(&path).is_some_and(|unit| !unit.runs() && !unit.is_lasting()) => {
                        self.known.remove(&path);
                        self.unread.remove(&path);
                    }
                    Event::Removed(_) | Event::Other => continue,
                },
                listed = &mut listing => {
                    let (paths, has_booted) = listed?;
                    self.has_booted |= has_booted;
                    let is_news = |path: &String| !self.unread.contains_key(path);
                    let paths = Vec::from_iter(paths.into_iter().chain(self.known.keys().cloned()).filter(is_news));
                    self.unread.extend(paths.into_iter().take(UNITS_MAX).map(|path| (path, Extent::All)));
                }
                (properties, path) = &mut reading => self.take_response(path, properties?.as_ref()),
                () = &mut settling => {
                    if listing.is_terminated() && !self.unread.values().any(|extent| *extent == Extent::All) {
                        self.publish();
                    }
                    continue;
                }
            }
            if settling.is_terminated() {
                settling.set(sleep(SETTLING).fuse());
            }
        }
    }

    /// `is_last` says whether the properties complete a step, see [`Event::Changed`].
    fn take_change(&mut self, path: String, properties: &Properties, is_last: bool) {
        let has_booted = self.has_booted;
        let Some(unit) = self.unit(path.clone()) else { return };
        unit.take_state(properties);
        if is_last {
            unit.finish_step(has_booted);
            // Limits can change while a unit runs. To read a unit that has ended would load it again.
            if unit.needs_settings() || self.unread.contains_key(&path) {
                self.unread.insert(path, Extent::Settings);
            }
        }
    }

    /// `properties` is `None` if the unit does not exist any more.
    fn take_response(&mut self, path: String, properties: Option<&Properties>) {
        let Some(extent) = self.unread.remove(&path) else { return };
        let has_booted = self.has_booted;
        let Some(properties) = properties else { return drop(self.known.remove(&path)) };
        let is_first_look = !self.known.contains_key(&path);
        let Some(unit) = self.unit(path) else { return };
        unit.take_settings(properties);
        if extent == Extent::All {
            unit.take_state(properties);
            if is_first_look { unit.finish_first_look() } else { unit.finish_step(has_booted) }
        }
    }

    /// `None` if there is no room for a new unit.
    fn unit(&mut self, path: String) -> Option<&mut Unit> {
        if self.known.len() >= UNITS_MAX && !self.known.contains_key(&path) {
            self.known.retain(|_, unit| unit.is_important());
            if self.known.len() >= UNITS_MAX {
                tracing::warn!(limit = UNITS_MAX, "too many systemd units: further ones are not followed");
                return None;
            }
        }
        Some(self.known.entry(path).or_default())
    }

    fn publish(&self) {
        let states = self.known.values().filter_map(Unit::state);
        let units = Some(Arc::new(states.map(|unit| (plain_id(&self.boot_id, SYSTEMD, &unit.name), unit)).collect()));
        self.units.send_if_modified(|old| std::mem::replace(old, units.clone()) != units);
    }
}
