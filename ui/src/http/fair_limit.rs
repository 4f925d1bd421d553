//! Limits that clients share fairly. A limit has a number of permits, for example one for each open connection. One client
//! alone can take all permits. But when no permit is free and another client needs one, the client with the most permits loses
//! its oldest permit.

use limits::{Holders, KeyedLimit};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::http::client::Client;

/// Number of permits that are reserved for this machine. It gets them even if other clients have taken all permits. The same number is
/// reserved for the local socket.
const RESERVED_FOR_THIS_MACHINE: usize = 16;

/// A limited number of permits, for example of open connections.
#[derive(Clone, Debug)]
pub(crate) struct FairLimit {
    max: usize,
    /// The token of a permit is cancelled when its client loses the permit.
    permits: KeyedLimit<Client, CancellationToken>,
}

/// A permit that a client has taken. Dropping this value frees the permit.
#[derive(Debug)]
pub(crate) struct Permit {
    limit: FairLimit,
    _held: limits::Permit<Client, CancellationToken>,
    lost: CancellationToken,
}

impl FairLimit {
    pub(crate) fn new(max: usize) -> Self {
        Self { max, permits: KeyedLimit::default() }
    }

    /// Number of permits.
    pub(crate) fn max(&self) -> usize {
        self.max
    }

    /// Number of permits in use.
    pub(crate) fn taken(&self) -> usize {
        self.permits.total()
    }

    /// Number of permits that `client` has taken.
    pub(crate) fn taken_by(&self, client: Client) -> usize {
        self.permits.of(&client)
    }

    /// Takes a permit for `client`. If all permits are taken, another client may lose one. `None` if no client may lose a
    /// permit to `client`.
    pub(crate) fn take(&self, client: Client) -> Option<Permit> {
        self.take_until(client, CancellationToken::new())
    }

    /// Like [`FairLimit::take`]. `lost` is cancelled when the client loses the permit.
    pub(crate) fn take_until(&self, client: Client, lost: CancellationToken) -> Option<Permit> {
        let held = self.permits.acquire(client, lost.clone(), |holders| {
            if holders.total() < self.max { Ok(()) } else { evict_the_greediest(holders, client).ok_or(()) }
        });
        Some(Permit { limit: self.clone(), _held: held.ok()?, lost })
    }
}

/// Frees a permit for `client`. The client with the most permits loses its oldest one. Returns `None` and frees nothing if
/// `client` would then have more permits than that client. Exception: this machine always gets its first
/// [`RESERVED_FOR_THIS_MACHINE`] permits, and never loses them. Only if the limit is so small that the local socket would have no
/// permit at all, the local socket takes a reserved one.
fn evict_the_greediest(holders: &mut Holders<Client, CancellationToken>, client: Client) -> Option<()> {
    let has_reserved = |of: &Client, permits: usize| of.is_this_machine() && permits <= RESERVED_FOR_THIS_MACHINE;
    let others = holders.counts().filter(|(of, _)| **of != client).map(|(of, count)| (*of, count));
    let own = holders.of(&client);
    let unreserved = others.clone().filter(|(of, count)| !has_reserved(of, *count)).max_by_key(|(_, count)| *count);
    let is_root_locked_out = client == Client::LOCAL_SOCKET && own == 0;
    let any = others.last().filter(|_| is_root_locked_out);
    let (greediest, most) = unreserved.or(any)?;
    let is_reserved = client.is_this_machine() && own < RESERVED_FOR_THIS_MACHINE;
    if !is_reserved && most < own + 2 {
        return None;
    }
    holders.evict_oldest(&greediest).map(|lost| lost.cancel())
}

impl Permit {
    /// Whether less than half of the permits are taken.
    pub(crate) fn has_plenty(&self) -> bool {
        self.limit.taken() < self.limit.max() / 2
    }

    /// Waits until the permit is given to another client. The code that uses the permit must then stop.
    pub(crate) fn lost(&self) -> WaitForCancellationFutureOwned {
        self.lost.clone().cancelled_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    fn client(text: &str) -> Client {
        Client::at(text.parse::<IpAddr>().expect("an address"))
    }

    #[test]
    fn one_client_can_use_everything_until_others_come() {
        let limit = FairLimit::new(8);
        let greedy = client("10.0.0.1");
        let other = client("10.0.0.2");
        let taken: Vec<Permit> = (0..8).map(|_| limit.take(greedy).expect("a free permit")).collect();
        assert!(limit.take(greedy).is_none(), "it cannot take a permit from itself");
        let others: Vec<Permit> = std::iter::from_fn(|| limit.take(other)).collect();
        assert_eq!((others.len(), limit.taken()), (4, 8), "each has half");
        let lost: Vec<bool> = taken.iter().map(|permit| permit.lost.is_cancelled()).collect();
        assert_eq!(lost, [true, true, true, true, false, false, false, false], "the oldest ones");
        drop(taken);
        assert_eq!(limit.taken(), 4, "a lost permit is not given back twice");
        drop(others);
        assert_eq!(limit.taken(), 0);
    }

    #[test]
    fn this_machine_gets_a_permit_even_if_many_clients_share_all() {
        let limit = FairLimit::new(40);
        let taken: Vec<_> = (0..40).map(|last| limit.take(client(&format!("10.0.0.{last}"))).expect("free")).collect();
        assert!(limit.take(client("10.0.1.1")).is_none());
        let here: Vec<Permit> = std::iter::from_fn(|| limit.take(client("127.0.0.1"))).collect();
        assert_eq!(here.len(), RESERVED_FOR_THIS_MACHINE);
        assert_eq!(taken.iter().filter(|permit| permit.lost.is_cancelled()).count(), RESERVED_FOR_THIS_MACHINE);
        let new: Vec<Permit> = (0..40).filter_map(|last| limit.take(client(&format!("10.0.2.{last}")))).collect();
        assert!(here.iter().all(|permit| !permit.lost.is_cancelled()), "it keeps them, although nobody has more");
        drop(new);
    }

    #[test]
    fn users_of_this_machine_cannot_lock_root_out() {
        let limit = FairLimit::new(64);
        let everything: Vec<_> = std::iter::from_fn(|| limit.take(client("127.0.0.1"))).collect();
        assert_eq!(everything.len(), 64);
        let root: Vec<_> = (0..RESERVED_FOR_THIS_MACHINE).map(|_| limit.take(Client::LOCAL_SOCKET)).collect();
        assert!(root.iter().all(Option::is_some));
        assert!(limit.take(client("::1")).is_none(), "they cannot take the permits back");
    }

    #[test]
    fn root_gets_the_only_permit_from_a_user_of_this_machine() {
        let limit = FairLimit::new(1);
        let of_user = limit.take(client("127.0.0.1")).expect("a free permit");
        let _of_root = limit.take(Client::LOCAL_SOCKET).expect("the permit of the user");
        assert!(of_user.lost.is_cancelled() && limit.take(client("127.0.0.1")).is_none());
    }
}
