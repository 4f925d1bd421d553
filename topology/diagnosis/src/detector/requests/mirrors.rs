//! Infers server errors that scope cannot see directly: the client fails one of its own requests for each request that it sends to that
//! server.
//!
//! A proxy passes on the errors of a server behind TLS, for example. Both numbers then agree in each round, which chance does not do.

use std::collections::BTreeMap;

use topology::model::fact::{Direction, SymptomEndpoint};

use crate::detector::exchanges::Exchange;

/// In each round, the weight of the earlier ones shrinks by this factor.
const DECAY: f64 = 0.8;

/// The weighted number of requests that a match needs.
const REQUESTS_MIN: f64 = 3.0;

/// The numbers agree if their differences are at most this share of the requests.
const MISMATCH_MAX: f64 = 0.3;

/// Maximum number of workloads that are compared, and of the servers of each.
const COMPARED_MAX: usize = 64;

#[derive(Debug)]
struct Agreement {
    server: SymptomEndpoint,
    requests: f64,
    mismatch: f64,
    /// In the current round.
    new_requests: u32,
}

/// By the name of a workload that has errors, and the name of its server.
#[derive(Debug, Default)]
pub(super) struct Mirrors(BTreeMap<String, BTreeMap<String, Agreement>>);

impl Mirrors {
    /// Takes the requests of one round.
    pub(super) fn follow(&mut self, exchanges: &[Exchange<'_>]) {
        let mut errors = BTreeMap::<&str, f64>::new();
        for exchange in exchanges
            .iter()
            .filter(|exchange| exchange.direction == Direction::Incoming && exchange.counts.server_errors > 0)
        {
            *errors.entry(&exchange.own.name).or_default() += f64::from(exchange.counts.server_errors);
            if self.0.len() < COMPARED_MAX {
                self.0.entry(exchange.own.name.clone()).or_default();
            }
        }
        for exchange in exchanges
            .iter()
            .filter(|exchange| exchange.direction == Direction::Outgoing && !exchange.protocol.has_status())
        {
            let Some((servers, server)) = self.0.get_mut(&exchange.own.name).zip(exchange.other.as_ref()) else {
                continue;
            };
            if servers.len() < COMPARED_MAX || servers.contains_key(&server.name) {
                let new = || Agreement { server: server.clone(), requests: 0.0, mismatch: 0.0, new_requests: 0 };
                let agreement = servers.entry(server.name.clone()).or_insert_with(new);
                agreement.new_requests = agreement.new_requests.saturating_add(exchange.counts.responses);
            }
        }
        self.0.retain(|workload, servers| {
            let errors = errors.get(workload.as_str()).copied().unwrap_or_default();
            servers.retain(|_, agreement| agreement.end_round(errors));
            !servers.is_empty()
        });
    }

    /// The only server whose requests the errors of a workload mirror.
    pub(super) fn server_of(&self, workload: &str) -> Option<&SymptomEndpoint> {
        let agrees = |agreement: &&Agreement| {
            agreement.requests >= REQUESTS_MIN && agreement.mismatch <= MISMATCH_MAX * agreement.requests
        };
        let mut servers = self.0.get(workload)?.values().filter(agrees).map(|agreement| &agreement.server);
        servers.next().filter(|_| servers.next().is_none())
    }
}

impl Agreement {
    /// Returns whether it is worth keeping, because it has recent requests and they are not all successful.
    fn end_round(&mut self, errors: f64) -> bool {
        let requests = f64::from(std::mem::take(&mut self.new_requests));
        self.requests = self.requests * DECAY + requests;
        self.mismatch = self.mismatch * DECAY + (requests - errors).abs();
        self.requests >= 0.5 && (errors > 0.0 || self.mismatch < 0.9 * self.requests)
    }
}
