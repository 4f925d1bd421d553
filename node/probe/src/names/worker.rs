//! The worker thread of the names probe. It reads DNS answers, does reverse lookups, and stores the names for the
//! probe's rounds. This one thread also runs the tasks of the DNS library, so that the CPU time of all this work is
//! known.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use limits::Backoff;
use tokio::sync::oneshot;
use tokio::time::{sleep, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

use super::reverse_lookup::NextLookup;
use super::worker_state::NameWorkerState;
use super::{Config, DnsResolver, dns_message, snoop};

/// Timeout of a lookup, including its retries.
const LOOK_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of a query. Afterwards the query is repeated or sent to another server.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
const ATTEMPTS: usize = 2;

/// Time after which `/etc/resolv.conf` is read again.
const RESOLVER_KEPT: Duration = Duration::from_secs(30);

/// Runs the worker thread until `stop`. A failed thread is started again after a backoff.
pub(super) async fn run_restarting(config: Config, shared: Arc<NameWorkerState>, stop: CancellationToken) {
    let work = move |shared: Arc<NameWorkerState>| {
        let config = config.clone();
        async move {
            tokio::join!(snoop::run(&config, &shared), look_up(config.resolver, &shared));
        }
    };
    keep_at(work, shared, stop).await;
}

/// Like [`run_restarting`], for any `work`.
async fn keep_at<F: Future<Output = ()>>(
    work: impl Fn(Arc<NameWorkerState>) -> F + Clone + Send + 'static,
    shared: Arc<NameWorkerState>,
    stop: CancellationToken,
) {
    let mut backoff = Backoff::default();
    loop {
        shared.set_failure(None);
        backoff.succeeded(now());
        let failure = match start(work.clone(), Arc::clone(&shared), stop.clone()) {
            Ok(thread) => thread.failure().await,
            Err(error) => Some(format!("cannot start its thread: {error}")),
        };
        let Some(failure) = failure.filter(|_| !stop.is_cancelled()) else { return };
        let delay = backoff.failed(now());
        tracing::error!(failure, retry = ?delay, "the thread for DNS names failed");
        shared.set_failure(Some(failure));
        if stop.run_until_cancelled(sleep(delay)).await.is_none() {
            return;
        }
    }
}

fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

/// A running worker thread.
struct NameWorkerThread {
    has_ended: oneshot::Receiver<()>,
    handle: thread::JoinHandle<()>,
}

impl NameWorkerThread {
    /// Waits until the thread ends. Returns why it failed; `None` if it ended normally.
    async fn failure(self) -> Option<String> {
        // Nothing is ever sent. The channel closes when the thread ends.
        let _ = self.has_ended.await;
        let ended = tokio::task::spawn_blocking(|| self.handle.join()).await;
        // The message of the panic is in the log. The status does not contain it, because numbers in the message may differ
        // each time, and each changed status is published.
        (!matches!(ended, Ok(Ok(())))).then(|| "the probe crashed and will be started again; see the log".to_owned())
    }
}

/// Starts a thread that runs `work` until `stop`.
///
/// # Errors
/// If the operating system refuses the thread or its runtime.
fn start<F: Future<Output = ()>>(
    work: impl FnOnce(Arc<NameWorkerState>) -> F + Send + 'static,
    shared: Arc<NameWorkerState>,
    stop: CancellationToken,
) -> io::Result<NameWorkerThread> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (ended, has_ended) = oneshot::channel::<()>();
    let handle = thread::Builder::new().name("scope-dns".to_owned()).spawn(move || {
        let _dropped_last = ended;
        let _life = EndWorkerOnDrop(Arc::clone(&shared));
        runtime.block_on(stop.run_until_cancelled(work(shared)));
    })?;
    Ok(NameWorkerThread { has_ended, handle })
}

/// Cleans up when the thread ends, also after a panic.
struct EndWorkerOnDrop(Arc<NameWorkerState>);

impl Drop for EndWorkerOnDrop {
    fn drop(&mut self) {
        self.0.ends();
    }
}

/// Does the lookups that are due, one after the other. Never returns.
async fn look_up(server: DnsResolver, shared: &NameWorkerState) {
    let mut asked = CachedResolver { server, current: None };
    loop {
        match shared.with(|known| known.reverse.next(Instant::now())) {
            NextLookup::Idle => shared.wanted.notified().await,
            NextLookup::Wait(until) => sleep_until(until.into()).await,
            NextLookup::Ask(address) => {
                let answer = asked.name_of(address, shared).await;
                shared.with(|known| known.reverse.answered(Instant::now(), address, answer));
                shared.account();
            }
        }
    }
}

/// A resolver that is created again after [`RESOLVER_KEPT`], because the system's configuration may change.
struct CachedResolver {
    server: DnsResolver,
    current: Option<(TokioResolver, Instant)>,
}

impl CachedResolver {
    async fn name_of(&mut self, address: IpAddr, shared: &NameWorkerState) -> Result<Option<Arc<str>>, String> {
        let (resolver, read_at) = match self.current.take().filter(|(_, read_at)| read_at.elapsed() < RESOLVER_KEPT) {
            Some(current) => current,
            None => (resolver(self.server)?, Instant::now()),
        };
        let answer = ask(&resolver, address, shared).await;
        // After a failure, the next lookup reads the configuration again.
        self.current = answer.is_ok().then_some((resolver, read_at));
        answer
    }
}

/// Looks up the name of `address`; `None` if it has none. The owner of an address can give it any name, so the name
/// counts only if a lookup of the name returns this address.
///
/// # Errors
/// Why no server answered.
async fn ask(resolver: &TokioResolver, address: IpAddr, shared: &NameWorkerState) -> Result<Option<Arc<str>>, String> {
    let mut reverse = Name::from(address);
    reverse.set_fqdn(true);
    let hosts = records(resolver, reverse, RecordType::PTR).await?;
    let host = hosts.into_iter().find_map(|data| match data {
        RData::PTR(host) => Some((dns_message::text(&host.0)?, host.0)),
        _ => None,
    });
    let Some((text, mut host)) = host else { return Ok(None) };
    host.set_fqdn(true);
    shared.with(|known| known.reverse.checks(Instant::now(), Arc::clone(&text)));
    let kind = if address.is_ipv4() { RecordType::A } else { RecordType::AAAA };
    let has_address = records(resolver, host, kind).await?.iter().any(|data| data.ip_addr() == Some(address));
    Ok(has_address.then_some(text))
}

/// Looks up the records of `name`. Returns no records if a server answers with an error.
///
/// # Errors
/// Why no server answered.
async fn records(resolver: &TokioResolver, name: Name, kind: RecordType) -> Result<Vec<RData>, String> {
    match timeout(LOOK_UP_TIMEOUT, resolver.lookup(name, kind)).await {
        Ok(Ok(lookup)) => Ok(lookup.answers().iter().map(|record| record.data.clone()).collect()),
        Ok(Err(NetError::Dns(DnsError::NoRecordsFound(_) | DnsError::ResponseCode(_)))) => Ok(Vec::new()),
        Ok(Err(NetError::NoConnections)) => Err("no usable DNS server in /etc/resolv.conf".to_owned()),
        Ok(Err(NetError::Timeout)) | Err(_) => Err("no DNS server answers".to_owned()),
        Ok(Err(error)) => Err(error.to_string()),
    }
}

fn resolver(server: DnsResolver) -> Result<TokioResolver, String> {
    let mut builder = match server {
        DnsResolver::System => TokioResolver::builder_tokio().map_err(|error| error.to_string())?,
        DnsResolver::At(address) => {
            TokioResolver::builder_with_config(asking(address), TokioRuntimeProvider::default())
        }
    };
    let options = builder.options_mut();
    options.timeout = options.timeout.min(QUERY_TIMEOUT);
    options.attempts = options.attempts.min(ATTEMPTS);
    options.cache_size = 0;
    builder.build().map_err(|error| error.to_string())
}

fn asking(server: SocketAddr) -> ResolverConfig {
    let connections = [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(|mut connection| {
        connection.port = server.port();
        connection
    });
    let server = NameServerConfig::new(server.ip(), true, connections.to_vec());
    ResolverConfig::from_parts(None, Vec::new(), vec![server])
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    const TICK: Duration = Duration::from_millis(10);

    /// Waits until the thread has failed, without advancing the paused clock.
    async fn failure(shared: &NameWorkerState) -> String {
        loop {
            if let Some(failure) = shared.failure() {
                return failure;
            }
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_thread_that_panics_is_reported_and_restarted_after_growing_backoffs() {
        let shared = Arc::new(NameWorkerState::new());
        let stop = CancellationToken::new();
        let (started, mut starts) = mpsc::unbounded_channel();
        let work = move |shared: Arc<NameWorkerState>| {
            started.send(()).expect("the test waits for it");
            async move { shared.with(|_| panic!("wanted by this test")) }
        };
        let keeping = tokio::spawn(keep_at(work, Arc::clone(&shared), stop.clone()));
        starts.recv().await.expect("the work starts");
        for backoff in [1, 2, 4, 8].map(Duration::from_secs) {
            assert_eq!(failure(&shared).await, "the probe crashed and will be started again; see the log");
            assert!(!shared.known.is_poisoned(), "the next thread gets a clean state");
            let failed_at = tokio::time::Instant::now();
            starts.recv().await.expect("the work starts");
            let waited = failed_at.elapsed();
            assert!((backoff - TICK..=backoff + TICK).contains(&waited), "{waited:?} for {backoff:?}");
        }
        stop.cancel();
        keeping.await.expect("it ends with `stop`");
    }

    #[tokio::test]
    async fn stop_ends_the_work_without_a_failure() {
        let shared = Arc::new(NameWorkerState::new());
        let stop = CancellationToken::new();
        let (started, mut starts) = mpsc::unbounded_channel();
        let work = move |_| {
            started.send(()).expect("the test waits for it");
            std::future::pending()
        };
        let keeping = tokio::spawn(keep_at(work, Arc::clone(&shared), stop.clone()));
        starts.recv().await.expect("the work starts");
        stop.cancel();
        keeping.await.expect("it ends with `stop`");
        assert_eq!(shared.failure(), None);
    }
}
