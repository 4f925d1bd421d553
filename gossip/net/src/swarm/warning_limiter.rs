//! Limits how often the same warning is logged. Without a limit, a peer with a wrong secret would fill the log, because it
//! never stops trying to connect.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Minimum time between two warnings about the same address.
const QUIET: Duration = Duration::from_secs(60);

/// Maximum number of remembered addresses. The number must be limited, because a remote host can use any number of IPv6
/// addresses. While the table is full, there are no warnings about new addresses.
const ADDRESSES_MAX: usize = 256;

/// Time of the last warning about each address.
#[derive(Debug, Default)]
pub(super) struct AddressWarningLimiter(HashMap<IpAddr, Instant>);

impl AddressWarningLimiter {
    /// Whether a warning about this address may be logged now. If so, the next one is allowed after a minute.
    pub(super) fn is_due(&mut self, address: IpAddr, now: Instant) -> bool {
        if self.0.len() >= ADDRESSES_MAX {
            self.0.retain(|_, last| now.duration_since(*last) < QUIET);
        }
        match self.0.get(&address) {
            Some(last) if now.duration_since(*last) < QUIET => false,
            None if self.0.len() >= ADDRESSES_MAX => false,
            _ => {
                self.0.insert(address, now);
                true
            }
        }
    }
}

/// Time of the last warning that is not about an address.
#[derive(Debug, Default)]
pub(super) struct WarningLimiter(Option<Instant>);

impl WarningLimiter {
    /// Whether a warning may be logged now. If so, the next one is allowed after a minute.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        let is_due = self.0.is_none_or(|last| now.duration_since(last) >= QUIET);
        if is_due {
            self.0 = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_causes_one_warning_a_minute() {
        let start = Instant::now();
        let mut complaints = AddressWarningLimiter::default();
        let cases =
            [(1, 0, true), (1, 1, false), (2, 2, true), (1, 59, false), (1, 60, true), (2, 61, false), (2, 62, true)];
        for (host, seconds, want) in cases {
            let now = start + Duration::from_secs(seconds);
            assert_eq!(complaints.is_due([10, 0, 0, host].into(), now), want, "10.0.0.{host} after {seconds} s");
        }
    }

    #[test]
    fn a_warning_without_an_address_is_due_once_a_minute() {
        let start = Instant::now();
        let mut complaint = WarningLimiter::default();
        for (seconds, want) in [(0, true), (1, false), (59, false), (60, true), (119, false), (120, true)] {
            assert_eq!(complaint.is_due(start + Duration::from_secs(seconds)), want, "after {seconds} s");
        }
    }

    #[test]
    fn the_number_of_remembered_addresses_is_bounded() {
        let start = Instant::now();
        let mut complaints = AddressWarningLimiter::default();
        let due = |complaints: &mut AddressWarningLimiter, n: u32, now| complaints.is_due(n.to_be_bytes().into(), now);
        let said = (0..10_000).filter(|n| due(&mut complaints, *n, start)).count();
        assert_eq!(said, ADDRESSES_MAX);
        assert!(due(&mut complaints, 10_000, start + QUIET));
        assert_eq!(complaints.0.len(), 1);
    }
}
