//! Remembers the certificates of the workloads of this host, and finds those that are overdue.

use std::collections::BTreeMap;
use std::time::Duration;

use topology::model::fact::{Certificate, SiteState, SymptomEndpoint, SymptomKind};
use topology::model::signal::Signal;

use super::round::{Observation, REPEATED_WITHIN, Reports, Round, Topic};

/// Each with the time of its last signal, and whether it was overdue. The limits of the probe bound their number.
#[derive(Debug, Default)]
pub(super) struct Certificates(BTreeMap<(SymptomEndpoint, Certificate), (Duration, bool)>);

impl Certificates {
    pub(super) fn round(&mut self, Round { now, host, .. }: Round<'_>, signals: &[Signal]) -> Vec<Observation> {
        for signal in signals {
            if let Signal::Certificate { owner, certificate, is_overdue } = signal
                && let Some(process) = host.graph.processes.get(owner)
            {
                let subject = SymptomEndpoint::of_process(&host.graph, process);
                self.0.insert((subject, certificate.clone()), (now.uptime, *is_overdue));
            }
        }
        self.0.retain(|_, (seen_at, _)| now.uptime - *seen_at <= REPEATED_WITHIN);
        // Of several certificates of a subject, the last observation counts.
        let overdue = self.0.iter().rev().filter(|(_, (_, is_overdue))| *is_overdue);
        let observation = |(subject, certificate): &(SymptomEndpoint, Certificate)| {
            let has_expired = certificate.not_after <= now.at;
            let kind = SymptomKind::CertificateOverdue { certificate: certificate.clone(), has_expired };
            // The expiry begins a new condition, so that it is as old as its impact.
            Observation::new(subject.clone(), Topic::State(if has_expired { "expired" } else { "overdue" }), kind, now)
        };
        let checked = host.graph.checked_sites().filter(|site| site.state == SiteState::Up || site.is_failing());
        let of_sites = checked.filter_map(|site| {
            let certificate = site.certificate.as_ref().filter(|certificate| certificate.overdue_at() <= now.at)?;
            Some(observation(&(site.front(), certificate.clone())))
        });
        of_sites.chain(overdue.map(|(key, _)| observation(key))).collect()
    }

    pub(super) fn add_to(&self, reports: &mut Reports) {
        for (subject, certificate) in self.0.keys() {
            let certificates = &mut reports.of(subject).certificates;
            if certificates.len() < Certificate::PER_WORKLOAD_MAX && !certificates.contains(certificate) {
                certificates.push(certificate.clone());
            }
        }
    }
}
