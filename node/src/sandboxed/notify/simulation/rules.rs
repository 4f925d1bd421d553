//! The promises of scope. They compare what really happens with what the peers show, and with what the target gets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{MINUTE, Machine, Second};
use crate::sandboxed::notify::announcements::{Message, Occasion};

/// A fault or a death shows on all pages within this time.
const SHOWN_WITHIN: Second = 20;

/// A message comes within this time after it has become possible. The longest wait is that for a host after the restart of its watcher.
const SENT_WITHIN: Second = 8 * MINUTE;

/// Maximum size of the files of a peer.
const FILE_BYTES_MAX: usize = 256 << 10;

/// What is known about the workload of a machine, or about the machine itself.
#[derive(Default)]
struct Subject {
    /// Since when it has been broken.
    broken_at: Option<Second>,
    /// Since when a message about that has been possible and wanted.
    reportable_since: Option<Second>,
    is_silenced: bool,
    /// The numbers of further beginnings, updates and ends that the target may get.
    allowed: [usize; 3],
}

pub(super) struct Rules {
    /// The events and the messages, for people.
    pub(super) story: Vec<String>,
    workloads: Vec<Subject>,
    hosts: Vec<Subject>,
    maintenance: Vec<(usize, Range<Second>)>,
    /// By how much the clocks have been wrong, at most. A silence begins and ends by the clock of each peer.
    clock_error: Second,
    silenced_at: Vec<Option<Second>>,
    /// The names in each outage that the target takes for open, by its ID.
    open: BTreeMap<String, Vec<String>>,
    /// The names whose last message was no end. After the death of a sender, another one can use another ID for the end.
    unended: BTreeSet<String>,
    /// Since when everything has worked.
    healthy_since: Option<Second>,
}

impl Rules {
    pub(super) fn new(machines: &[Machine]) -> Self {
        let subjects = || machines.iter().map(|_| Subject::default()).collect();
        Self {
            story: Vec::new(),
            workloads: subjects(),
            hosts: subjects(),
            maintenance: Vec::new(),
            clock_error: 0,
            silenced_at: vec![None; machines.len()],
            open: BTreeMap::new(),
            unended: BTreeSet::new(),
            healthy_since: None,
        }
    }

    pub(super) fn tell(&mut self, now: Second, text: &str) {
        self.story.push(format!("{now:>8} {text}"));
    }

    pub(super) fn note_death(&mut self, now: Second, host: usize, machine: &Machine) {
        let is_removed = self.hosts[host].is_silenced;
        self.hosts[host].begin(now);
        self.hosts[host].is_silenced = is_removed;
        if machine.is_sender {
            self.note_disturbance();
        }
    }

    /// After a partition, or the death of a sender, each sender may repeat each message.
    pub(super) fn note_disturbance(&mut self) {
        let senders = self.hosts.len();
        for subject in self.workloads.iter_mut().chain(&mut self.hosts) {
            subject.allowed = subject.allowed.map(|count| count + senders);
        }
    }

    pub(super) fn note_clock(&mut self, ahead_s: i64) {
        self.clock_error = self.clock_error.max(2 * ahead_s.unsigned_abs());
    }

    pub(super) fn note_silence(&mut self, now: Second, host: usize) {
        self.workloads[host].is_silenced = true;
        self.silenced_at[host] = Some(now);
    }

    pub(super) fn note_maintenance(&mut self, host: usize, period: Range<Second>) {
        self.maintenance.push((host, period));
    }

    /// A removal also ends the outage of the workload. If the host returns with its fault, that is a new one.
    pub(super) fn note_removal(&mut self, host: usize) {
        self.hosts[host].is_silenced = true;
        self.workloads[host].allowed = self.workloads[host].allowed.map(|count| count + 1);
    }

    /// Rule 2: apart from one update and the end, a further message needs a partition or the death of a sender.
    /// Rule 3: the end never comes before the repair.
    pub(super) fn take_message(
        &mut self,
        now: Second,
        sender: usize,
        message: &Message,
        machines: &[Machine],
    ) -> Result<(), String> {
        for Message { problem, occasion, .. } in [message].into_iter().chain(&message.others) {
            let names = Vec::from_iter(problem.parties.iter().map(|party| party.name.clone()));
            self.tell(now, &format!("host{sender} sends {occasion:?}: {}. {}", problem.summary, problem.impact));
            let host = machines.iter().position(|machine| problem.subject.starts_with(&machine.name)).unwrap();
            let is_loss = problem.is_of_lost_hosts();
            let subject = if is_loss { &mut self.hosts[host] } else { &mut self.workloads[host] };
            let kind =
                [Occasion::Beginning, Occasion::Update, Occasion::End].iter().position(|it| it == occasion).unwrap();
            // The loss of a further host is an update too, and the first host of a loss can change.
            if !is_loss || *occasion == Occasion::Beginning {
                let left = subject.allowed[kind].checked_sub(1);
                subject.allowed[kind] =
                    left.ok_or_else(|| format!("one message too many: {occasion:?} of {}", problem.summary))?;
            }
            let Some(until) = problem.until else {
                self.unended.extend(names.iter().cloned());
                self.open.insert(problem.id.clone(), names);
                continue;
            };
            let is_same_outage = |since| machines[sender].clock(since + self.clock_error) <= until;
            if subject.broken_at.is_some_and(is_same_outage) && problem.end_note.is_none() {
                return Err(format!("the end of `{}` comes before the repair", problem.summary));
            }
            self.unended.retain(|name| !names.contains(name));
            self.open.remove(&problem.id);
        }
        Ok(())
    }

    /// Call this after each round.
    pub(super) fn check(&mut self, now: Second, machines: &[Machine], is_target_up: bool) -> Result<(), String> {
        for host in 0..machines.len() {
            self.follow(host, machines);
            self.check_pages(now, host, machines)?;
            self.check_beginnings(now, host, machines, is_target_up)?;
        }
        self.check_ends(now, machines, is_target_up)
    }

    fn follow(&mut self, host: usize, machines: &[Machine]) {
        let machine = &machines[host];
        match (&machine.fault, self.workloads[host].broken_at) {
            (Some((_, since)), None) => self.workloads[host].begin(*since),
            (None, Some(_)) => self.workloads[host].broken_at = None,
            _ => {}
        }
        if machine.peer.is_some() {
            self.hosts[host].broken_at = None;
            // Behind a partition, nobody can know that a removed host is back.
            self.hosts[host].is_silenced &=
                machines.iter().any(|other| other.peer.is_some() && !other.reaches(machine));
        }
    }

    /// Rule 1: while a fault lasts, no peer is green. One that cannot see the fault knows that it cannot.
    fn check_pages(&self, now: Second, host: usize, machines: &[Machine]) -> Result<(), String> {
        let is_old = |subject: &Subject| subject.broken_at.is_some_and(|at| at + SHOWN_WITHIN <= now);
        let is_removed = self.hosts[host].is_silenced;
        let green = machines.iter().find(|machine| machine.peer.as_ref().is_some_and(super::Peer::is_green));
        match green {
            Some(green) if !is_removed && (is_old(&self.workloads[host]) || is_old(&self.hosts[host])) => {
                Err(format!("{} is green, although something is broken on {}", green.name, machines[host].name))
            }
            _ => Ok(()),
        }
    }

    /// Rule 2: each outage that is not silenced causes a message, if a sender lives that can know of it.
    fn check_beginnings(
        &mut self,
        now: Second,
        host: usize,
        machines: &[Machine],
        is_target_up: bool,
    ) -> Result<(), String> {
        let machine = &machines[host];
        let senders = || machines.iter().filter(|sender| sender.is_sender && sender.peer.is_some() && is_target_up);
        let is_near =
            |period: &Range<Second>| period.start <= now + self.clock_error && now <= period.end + self.clock_error;
        let is_in_maintenance = self.maintenance.iter().any(|(other, period)| *other == host && is_near(period));
        let is_misdated = self.workloads[host]
            .broken_at
            .zip(self.silenced_at[host])
            .is_some_and(|(since, at)| since <= at + self.clock_error);
        let is_seen = senders().any(|sender| sender.reaches(machine));
        let subjects = [
            (&mut self.workloads[host], machine.workload(), is_seen && !is_in_maintenance && !is_misdated),
            (&mut self.hosts[host], machine.name.clone(), senders().next().is_some()),
        ];
        for (subject, name, is_possible) in subjects {
            let is_reportable = is_possible && subject.broken_at.is_some() && !subject.is_silenced;
            subject.reportable_since = is_reportable.then(|| subject.reportable_since.unwrap_or(now));
            let is_late = subject.reportable_since.is_some_and(|since| since + SENT_WITHIN <= now);
            if is_late && !self.open.values().flatten().any(|open| *open == name) {
                return Err(format!("the target does not know that {name} is broken"));
            }
        }
        Ok(())
    }

    /// Rule 3: the end comes in bounded time. Rule 4: the files stay small.
    fn check_ends(&mut self, now: Second, machines: &[Machine], is_target_up: bool) -> Result<(), String> {
        let works = |machine: &Machine| machine.fault.is_none() && machine.reaches(&machines[0]);
        let was_healthy = self.healthy_since.is_some();
        self.healthy_since = (is_target_up && machines.iter().all(works)).then(|| self.healthy_since.unwrap_or(now));
        let peers = || machines.iter().filter_map(|machine| Some((machine, machine.peer.as_ref()?)));
        if self.healthy_since.is_some_and(|since| since + SENT_WITHIN <= now) {
            let mut open = std::mem::take(&mut self.open).into_values().flatten();
            if let Some(name) = open.find(|name| self.unended.contains(name)) {
                return Err(format!("all works again, but the target has got no end for {name}"));
            }
            if let Some((machine, _)) = peers().find(|(_, peer)| !peer.is_green()) {
                return Err(format!("all works again, but {} is not green", machine.name));
            }
            self.workloads.iter_mut().chain(&mut self.hosts).for_each(|subject| subject.allowed = [0; 3]);
        } else if self.healthy_since.is_some() != was_healthy
            && let Some((machine, _)) =
                peers().find(|(machine, peer)| peer.stored(machine.clock(now)).len() > FILE_BYTES_MAX)
        {
            return Err(format!("the files of {} are too large", machine.name));
        }
        Ok(())
    }
}

impl Subject {
    fn begin(&mut self, now: Second) {
        self.broken_at = Some(now);
        self.is_silenced = false;
        self.allowed = self.allowed.map(|count| count + 1);
    }
}
