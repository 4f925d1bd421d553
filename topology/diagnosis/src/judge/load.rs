//! Notices when a server gets a new client, or when the requests of one multiply, as with a bot.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::model::fact::{ChangeAction, Direction, SymptomEndpoint, WorkloadReport};

use super::changes::Changes;
use super::exchanges::Exchanges;
use super::round::{PAST_KEPT, Round, STABLE};

/// Requests have multiplied if a burst has this many times those of the peak so far, and at least this number.
const FACTOR: f64 = 5.0;
const REQUESTS_MIN: f64 = 50.0;

/// A peak shrinks by this factor with each burst, which halves it in a day. So a nightly job is news only once.
const DECAY: f64 = 0.999_92;

/// By the name of the server.
#[derive(Debug, Default)]
pub(super) struct Load {
    servers: BTreeMap<String, Server>,
    burst_began_at: Duration,
}

#[derive(Debug)]
struct Server {
    subject: SymptomEndpoint,
    first_used_at: Duration,
    last_used_at: Duration,
    /// The requests of each client in this burst, and their peak.
    clients: BTreeMap<String, (f64, f64)>,
}

impl Load {
    pub(super) fn follow(&mut self, round: Round<'_>, exchanges: &Exchanges<'_>, changes: &mut Changes) {
        let now = round.now.uptime;
        for exchange in exchanges.all.iter().filter(|it| it.direction == Direction::Incoming && !it.is_internal()) {
            let new = || Server {
                subject: exchange.own.clone(),
                first_used_at: now,
                last_used_at: now,
                clients: BTreeMap::new(),
            };
            let server = self.servers.entry(exchange.own.name.clone()).or_insert_with(new);
            let client = exchange.other.as_ref().map_or("outside", |client| &client.name);
            server.last_used_at = now;
            if server.clients.len() < WorkloadReport::SERVERS_MAX || server.clients.contains_key(client) {
                server.clients.entry(client.to_owned()).or_default().0 += exchange.counts.requests() as f64;
            }
        }
        if now - self.burst_began_at >= round.timing.burst {
            self.burst_began_at = now;
            let kept = if self.servers.len() < WorkloadReport::PER_HOST_MAX { PAST_KEPT } else { STABLE };
            self.servers.retain(|_, server| now - server.last_used_at < kept);
            self.servers.values_mut().for_each(|server| server.end_burst(round, changes));
        }
    }
}

impl Server {
    fn end_burst(&mut self, round: Round<'_>, changes: &mut Changes) {
        if self.clients.len() >= WorkloadReport::SERVERS_MAX {
            self.clients.retain(|_, (requests, peak)| *requests + *peak >= 1.0);
        }
        let all: f64 = self.clients.values().map(|(_, peak)| peak).sum();
        for (client, (requests, peak)) in &mut self.clients {
            // Some requests lack their client, and look like those from outside.
            let is_new = *peak == 0.0 && *requests > 0.0 && client != "outside";
            let has_multiplied = *requests >= (FACTOR * *peak).max(all).max(REQUESTS_MIN);
            if (is_new || has_multiplied) && round.now.uptime - self.first_used_at >= STABLE {
                let rate = *requests / round.timing.burst.as_secs_f64();
                let detail = if is_new {
                    format!("{client} began to call it")
                } else {
                    format!("requests from {client} spiked to {rate:.0}/s")
                };
                changes.note(self.subject.clone(), round.now.at, ChangeAction::Load, detail);
            }
            *peak = std::mem::take(requests).max(*peak * DECAY);
        }
    }
}
