//! Derives the liveness of each other peer from its signs of life and from reports that it is lost.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use limits::{Rate, TokenBucket};

use super::local_health::LocalHealth;
use super::roll_calls::RollCalls;
use super::{BEAT_EVERY, KEEP_ALIVE_EVERY, PeerLiveness};
use crate::OriginId;
use crate::mesh::Time;
use crate::mesh::state::peer_index::PeerIndex;
use crate::mesh::state::timers::next_multiple;
use crate::wire::peer_record::PeerRecord;
use crate::wire::signing::{ForgedHeartbeat, Heartbeat, HeartbeatVerdict, HeartbeatVerifier};

/// Longest time that a version or a regular heartbeat needs to reach all peers.
const TRANSIT_MAX: Duration = Duration::from_secs(5);

/// Time that a peer has to respond to a report. It can be short, because reports and responses travel on all links at once.
const SUSPECT_AFTER: Duration = Duration::from_secs(1);

/// Time without a response after which the neighbour of a lost peer starts a roll call.
const ROLL_CALL_AFTER: Duration = Duration::from_millis(500);

/// Time without a response after which a peer expects a roll call. It is shorter than [`ROLL_CALL_AFTER`], because a report
/// travels more slowly than a roll call.
const ROLL_CALL_EXPECTED_AFTER: Duration = Duration::from_millis(350);

/// Time without a response after which a lost peer counts as gone.
const GONE_AFTER: Duration = Duration::from_secs(30);

/// If peers return faster than this, a partition has ended, or the mesh is too busy to respond in time. Each false suspicion then causes
/// dials and roll calls, and their load causes further suspicions. So for [`PATIENT_FOR`], a lost peer has [`PATIENCE`] more time
/// to respond. In a heavy overload, [`LocalHealth`] alone is not enough.
const RETURNS: Rate = Rate::per_second(1, 8);
const PATIENT_FOR: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(10);

/// Deadlines are rounded up to a multiple of this time, because each check visits all peers.
const CHECK_STEP: Duration = Duration::from_millis(25);

/// A result of the failure detector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DetectorEvent {
    /// The liveness of a peer has changed, or the peer is new.
    Changed(PeerIndex, PeerLiveness),
    /// All neighbours must get a report that this peer is lost.
    Lost(PeerIndex),
    /// The local peer must start a roll call.
    RollCallNeeded,
    /// The peer has been silent for so long that it can be forgotten.
    Expired(PeerIndex),
}

/// The meaning of a heartbeat that is not forged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeartbeatOutcome {
    /// The heartbeat is known, or cannot be verified yet.
    Useless,
    /// The heartbeat is new.
    New,
    /// The heartbeat is new, and did not arrive in time on its usual path.
    Overdue,
}

/// The meaning of a report that is not forged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReportOutcome {
    /// The sender lacks the last heartbeat.
    Outdated,
    /// The sender waits for the next heartbeat.
    Current,
}

/// Why a peer counts as lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LossCause {
    /// The link to the peer broke or fell silent, and no roll call has followed yet.
    Link,
    /// A heartbeat did not arrive.
    Overdue,
    /// Other peers know the cause.
    Report,
}

#[derive(Debug, Clone, Copy)]
struct Loss {
    /// The start of the time to respond. It is in the future while the detector is patient.
    since: Time,
    cause: LossCause,
}

#[derive(Debug, Clone)]
struct Row {
    /// `None` if the peer is forgotten, or has not proven that it exists.
    life: Option<PeerLiveness>,
    last_seen: Time,
    beat_every: Duration,
    /// The run and the anchor in the peer record, and the verifier for this chain.
    chain: Option<(OriginId, [u8; 8], HeartbeatVerifier)>,
    loss: Option<Loss>,
    /// When to report the peer again, unless its link works by then. The first report may get a heartbeat as its response
    /// that the peer sent just before it stopped.
    report_again_at: Option<Time>,
}

impl Row {
    fn new(last_seen: Time) -> Row {
        Row { life: None, last_seen, beat_every: BEAT_EVERY, chain: None, loss: None, report_again_at: None }
    }

    fn overdue_at(&self) -> Time {
        self.last_seen + self.beat_every + TRANSIT_MAX
    }

    fn missing_since(&self) -> Time {
        self.loss.map_or(Time::MAX, |loss| loss.since).min(self.overdue_at())
    }

    /// `extra_time` keeps a live peer live for longer. It does not revive a suspect one.
    fn life_at(&self, now: Time, extra_time: Duration) -> PeerLiveness {
        match now.saturating_sub(self.missing_since()) {
            missing if missing < SUSPECT_AFTER => PeerLiveness::Live,
            missing if missing < SUSPECT_AFTER + extra_time && self.life == Some(PeerLiveness::Live) => {
                PeerLiveness::Live
            }
            missing if missing < GONE_AFTER => PeerLiveness::Suspect,
            _ => PeerLiveness::Gone,
        }
    }
}

/// The liveness of all other peers, by their rows in the peer table.
#[derive(Debug)]
pub(super) struct FailureDetector {
    rows: Vec<Row>,
    roll_calls: RollCalls,
    forget_after: Duration,
    pub(super) health: LocalHealth,
    returns: TokenBucket,
    /// See [`RETURNS`].
    patient_until: Time,
    next_check: Time,
    events: VecDeque<DetectorEvent>,
}

impl FailureDetector {
    pub(super) fn new(forget_after: Duration) -> FailureDetector {
        let rows = vec![Row::new(Time::ZERO)];
        let events = VecDeque::new();
        FailureDetector {
            rows,
            roll_calls: RollCalls::default(),
            forget_after,
            health: LocalHealth::default(),
            returns: TokenBucket::default(),
            patient_until: Time::ZERO,
            next_check: Time::MAX,
            events,
        }
    }

    /// Gives a row to a new peer, whose last sign of life was at `last_seen`.
    pub(super) fn assign(&mut self, ix: PeerIndex, last_seen: Time) {
        self.rows.resize(self.rows.len().max(ix.0 as usize + 1), Row::new(last_seen));
        *self.row_mut(ix) = Row::new(last_seen);
    }

    /// Starts to report the liveness of a peer.
    pub(super) fn track(&mut self, now: Time, ix: PeerIndex) {
        let life = self.row(ix).life_at(now, Duration::ZERO);
        self.row_mut(ix).life = Some(life);
        self.events.push_back(DetectorEvent::Changed(ix, life));
    }

    /// Stops to report the liveness of a peer. Its heartbeats can still be verified.
    pub(super) fn forget(&mut self, ix: PeerIndex) {
        let row = self.row_mut(ix);
        (row.life, row.loss, row.report_again_at) = (None, None, None);
    }

    /// A peer that is not tracked counts as gone.
    pub(super) fn life(&self, ix: PeerIndex) -> PeerLiveness {
        self.row(ix).life.unwrap_or(PeerLiveness::Gone)
    }

    pub(super) fn last_seen(&self, ix: PeerIndex) -> Time {
        self.row(ix).last_seen
    }

    /// When a silent peer has probably stopped. Its last sign of life can be much older, because only its monitor gets keep-alives.
    pub(super) fn stopped_at(&self, ix: PeerIndex) -> Time {
        let row = self.row(ix);
        let reported_at = row.loss.map(|loss| loss.since).filter(|since| *since < row.overdue_at());
        row.last_seen.max(reported_at.unwrap_or_default().saturating_sub(KEEP_ALIVE_EVERY))
    }

    pub(super) fn is_lost(&self, ix: PeerIndex) -> bool {
        self.row(ix).loss.is_some()
    }

    /// The last heartbeat of a peer, or the anchor of its chain. `None` if its peer record is unknown.
    pub(super) fn last_heartbeat(&self, ix: PeerIndex) -> Option<Heartbeat> {
        self.row(ix).chain.map(|(.., verifier)| verifier.last())
    }

    pub(super) fn is_roll_call_open(&self) -> bool {
        self.roll_calls.deadline().is_some()
    }

    /// Takes the chain of a peer from its record. A new chain responds to a report, as a heartbeat does.
    pub(super) fn on_peer_record(&mut self, ix: PeerIndex, origin: OriginId, record: &PeerRecord) {
        let row = self.row_mut(ix);
        let known = row.chain.map(|(origin, anchor, verifier)| (origin, anchor, verifier.last().chain));
        if known != Some((origin, record.anchor, record.chain)) {
            row.chain = Some((origin, record.anchor, HeartbeatVerifier::new(record.chain, record.anchor)));
            row.loss = None;
        }
        // Without the upper limit, a peer could stay live for ever by announcing a very long interval.
        row.beat_every = Duration::from_millis(record.beat_ms.into()).min(2 * BEAT_EVERY);
    }

    /// Records a sign of life at the time `at`. It responds to a report only if it is too new to have been on its way when the
    /// peer stopped.
    pub(super) fn on_sign_of_life(&mut self, now: Time, ix: PeerIndex, at: Time) {
        let row = self.row_mut(ix);
        row.last_seen = row.last_seen.max(at);
        row.loss.take_if(|loss| loss.since + TRANSIT_MAX < at);
        self.update_life(now, ix);
    }

    /// Records a frame from the peer itself.
    pub(super) fn on_frame(&mut self, now: Time, ix: PeerIndex) {
        let row = self.row_mut(ix);
        row.report_again_at = None;
        row.loss.take_if(|loss| loss.cause == LossCause::Link);
        self.on_sign_of_life(now, ix, now);
    }

    /// Records a new link. A connected peer is alive, even if other peers have reported it as lost.
    pub(super) fn on_connected(&mut self, now: Time, ix: PeerIndex) {
        self.row_mut(ix).loss = None;
        self.on_frame(now, ix);
    }

    /// The link to a peer broke, or its keep-alive is late.
    pub(super) fn on_link_failed(&mut self, now: Time, ix: PeerIndex) {
        if self.life(ix) == PeerLiveness::Live {
            self.mark_lost(now, ix, LossCause::Link);
            let row = self.row_mut(ix);
            row.loss = row.loss.map(|loss| Loss { cause: LossCause::Link, ..loss });
            row.report_again_at = Some(now + SUSPECT_AFTER);
        }
    }

    /// Verifies a heartbeat of a run. A new heartbeat of a tracked peer is a sign of life, and responds to a report.
    pub(super) fn on_heartbeat(
        &mut self,
        now: Time,
        ix: PeerIndex,
        origin: OriginId,
        beat: Heartbeat,
    ) -> Result<HeartbeatOutcome, ForgedHeartbeat> {
        if self.verify(ix, origin, beat)? != Some(HeartbeatVerdict::Newer) {
            return Ok(HeartbeatOutcome::Useless);
        }
        let was_overdue = self.row_mut(ix).loss.take().is_some_and(|loss| loss.cause == LossCause::Overdue);
        if self.row(ix).life.is_some() {
            self.on_sign_of_life(now, ix, now);
        }
        Ok(if was_overdue { HeartbeatOutcome::Overdue } else { HeartbeatOutcome::New })
    }

    /// Handles a report that a peer is lost, and that `beat` is its last heartbeat.
    pub(super) fn on_report(
        &mut self,
        now: Time,
        ix: PeerIndex,
        origin: OriginId,
        beat: Heartbeat,
    ) -> Result<ReportOutcome, ForgedHeartbeat> {
        match self.verify(ix, origin, beat)? {
            None | Some(HeartbeatVerdict::UnknownChain) => {}
            Some(HeartbeatVerdict::Known) if self.last_heartbeat(ix) != Some(beat) => {
                return Ok(ReportOutcome::Outdated);
            }
            Some(HeartbeatVerdict::Newer) if self.is_lost(ix) => {
                // The peer gets new time to respond. Otherwise a relay could make it suspect by passing on each response as a report.
                let row = self.row_mut(ix);
                if let (Some(PeerLiveness::Live), Some(loss)) = (row.life, &mut row.loss) {
                    loss.since = loss.since.max(now);
                }
                // The neighbours must learn that this heartbeat does not respond to their reports.
                self.events.push_back(DetectorEvent::Lost(ix));
            }
            Some(_) => self.mark_lost(now, ix, LossCause::Report),
        }
        Ok(ReportOutcome::Current)
    }

    /// Whether [`FailureDetector::on_report`] would pass a report on, unless it is forged.
    pub(super) fn is_report_new(&self, ix: PeerIndex, beat: Heartbeat) -> bool {
        let last = self.last_heartbeat(ix).filter(|last| last.chain == beat.chain && self.row(ix).life.is_some());
        last.is_some_and(|last| beat.count > last.count || (beat.count == last.count && !self.is_lost(ix)))
    }

    /// Handles a report that needs no proof.
    pub(super) fn on_trusted_report(&mut self, now: Time, ix: PeerIndex) {
        self.mark_lost(now, ix, LossCause::Report);
    }

    /// Whether a roll call is new, although this peer knows no loss that explains it.
    pub(super) fn is_roll_call_needless(&self, now: Time, id: u64) -> bool {
        self.roll_calls.is_new(now, id)
            && !self.has_loss_from(&(self.roll_calls.last_at()..=now.saturating_sub(ROLL_CALL_EXPECTED_AFTER)))
    }

    /// Whether a peer was lost within this range of time, and has not responded yet.
    fn has_loss_from(&self, time: &RangeInclusive<Time>) -> bool {
        self.rows.iter().filter_map(|row| row.loss).any(|loss| time.contains(&loss.since))
    }

    /// Takes part in a roll call. If it is new, returns `true`, and the caller must forward it and send a heartbeat.
    pub(super) fn on_roll_call(&mut self, now: Time, id: u64) -> bool {
        let is_new = self.roll_calls.join(now, id);
        if let Some(deadline) = self.roll_calls.deadline() {
            self.check_by(deadline);
        }
        is_new
    }

    /// When [`FailureDetector::check`] is due because of a report or a roll call. For the longer time limits, the caller
    /// must also check every few seconds.
    pub(super) fn next_check(&self) -> Time {
        self.next_check
    }

    /// Applies all time limits.
    pub(super) fn check(&mut self, now: Time) {
        self.next_check = Time::MAX;
        // A roll call without a new loss is late or false. Other peers may have ignored it, so their silence means nothing.
        let called_at = self.roll_calls.close(now).filter(|time| self.has_loss_from(time)).map(|time| *time.end());
        let mut needs_roll_call = false;
        for ix in (0..).map(PeerIndex).take(self.rows.len()) {
            if self.row(ix).life.is_some() {
                self.check_peer(now, ix, called_at);
                needs_roll_call |= self.needs_roll_call(now, ix);
            }
        }
        if needs_roll_call {
            self.events.push_back(DetectorEvent::RollCallNeeded);
        }
        if let Some(deadline) = self.roll_calls.deadline() {
            self.check_by(deadline);
        }
    }

    pub(super) fn poll_event(&mut self) -> Option<DetectorEvent> {
        self.events.pop_front()
    }

    /// `called_at` is the start of a roll call that has just ended.
    fn check_peer(&mut self, now: Time, ix: PeerIndex, called_at: Option<Time>) {
        if self.row_mut(ix).report_again_at.take_if(|at| *at <= now).is_some() {
            self.mark_lost(now, ix, LossCause::Link);
        }
        let row = self.row(ix);
        if row.overdue_at() <= now || called_at.is_some_and(|at| row.last_seen < at) {
            self.mark_lost(now, ix, LossCause::Overdue);
        }
        self.update_life(now, ix);
        let row = self.row(ix);
        let soon_overdue = Some(row.overdue_at()).filter(|at| *at <= now + KEEP_ALIVE_EVERY);
        let suspect_at = row.loss.map(|loss| loss.since + SUSPECT_AFTER + self.health.extra_time(now));
        let deadlines = [suspect_at, row.report_again_at, soon_overdue];
        if now.saturating_sub(row.last_seen) > self.forget_after {
            self.events.push_back(DetectorEvent::Expired(ix));
        }
        deadlines.into_iter().flatten().filter(|at| *at > now).for_each(|at| self.check_by(at));
    }

    fn needs_roll_call(&mut self, now: Time, ix: PeerIndex) -> bool {
        let Some(Loss { since, cause: LossCause::Link }) = self.row(ix).loss else { return false };
        let is_done = self.roll_calls.has_started_since(since);
        // A roll call causes work for all peers, so a needless one makes an overload worse.
        let due = (since + ROLL_CALL_AFTER).max(self.roll_calls.allowed_at()) + self.health.extra_time(now);
        if is_done || due <= now {
            self.row_mut(ix).loss = Some(Loss { since, cause: LossCause::Report });
        } else {
            self.check_by(due);
        }
        !is_done && due <= now
    }

    fn mark_lost(&mut self, now: Time, ix: PeerIndex, cause: LossCause) {
        let since = if now < self.patient_until { now + PATIENCE } else { now };
        let row = self.row_mut(ix);
        if row.life.is_some() && row.loss.is_none() {
            row.loss = Some(Loss { since, cause });
            self.events.push_back(DetectorEvent::Lost(ix));
            self.check_by(since + ROLL_CALL_AFTER);
        }
    }

    fn update_life(&mut self, now: Time, ix: PeerIndex) {
        let life = self.row(ix).life_at(now, self.health.extra_time(now));
        let row = self.row_mut(ix);
        if row.life.is_some_and(|before| before != life) {
            row.life = Some(life);
            self.events.push_back(DetectorEvent::Changed(ix, life));
            if life == PeerLiveness::Live && !self.returns.try_take(now, 1, RETURNS) {
                self.patient_until = now + PATIENT_FOR;
            }
        }
    }

    /// `None` if the peer record of this run is unknown.
    fn verify(
        &mut self,
        ix: PeerIndex,
        origin: OriginId,
        beat: Heartbeat,
    ) -> Result<Option<HeartbeatVerdict>, ForgedHeartbeat> {
        let chain = self.row_mut(ix).chain.as_mut().filter(|(known, ..)| *known == origin);
        chain.map(|(.., verifier)| verifier.check(origin, &beat)).transpose()
    }

    fn check_by(&mut self, at: Time) {
        self.next_check = self.next_check.min(next_multiple(at, CHECK_STEP));
    }

    fn row(&self, ix: PeerIndex) -> &Row {
        &self.rows[ix.0 as usize]
    }

    fn row_mut(&mut self, ix: PeerIndex) -> &mut Row {
        &mut self.rows[ix.0 as usize]
    }
}

#[cfg(test)]
mod tests;
