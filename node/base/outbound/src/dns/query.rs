//! Sends one query to one server with hickory's client: over UDP, and again over TCP if the answer is truncated (RFC 7766, section 5).

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use hickory_client::client::{Client, ClientHandle as _};
use hickory_client::proto::op::DnsResponse;
use hickory_client::proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_client::runtime::TokioRuntimeProvider;
use hickory_client::tcp::TcpClientStream;
use hickory_client::udp::UdpClientStream;
use hickory_client::{DnsError, NetError};
use tokio::time::timeout;

/// Maximum length of a chain of aliases. It also ends a loop.
const ALIASES_MAX: usize = 8;

/// A DNS server, and how to ask it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) is_tcp_only: bool,
    /// Time to wait for each answer. Within it, the client sends a query over UDP up to three times.
    pub(super) timeout: Duration,
}

/// The answer to a query, after its aliases were followed.
pub(super) struct Answer {
    /// The records of the wanted type.
    pub(super) records: Vec<Record>,
    /// Further records that the server has sent, such as the addresses of SRV targets.
    pub(super) additionals: Vec<Record>,
    /// When the first of the records or aliases expires.
    pub(super) valid_until: Instant,
}

impl Server {
    /// The records of a name. If the server knows only an alias, it is asked again for the target.
    pub(super) async fn query(self, name: &Name, kind: RecordType) -> Result<Answer, NetError> {
        let mut name = name.clone();
        let mut response = self.ask(&name, kind).await?;
        let mut ttl = u32::MAX;
        for _ in 0..=ALIASES_MAX {
            let of_name = || response.answers.iter().filter(|record| record.name == name);
            ttl = of_name().map(|record| record.ttl).fold(ttl, u32::min);
            let records = Vec::from_iter(of_name().filter(|record| record.record_type() == kind).cloned());
            let Some(target) = of_name().find_map(alias_target).filter(|_| records.is_empty()) else {
                let valid_until = Instant::now() + Duration::from_secs(ttl.into());
                return Ok(Answer { records, additionals: response.additionals.clone(), valid_until });
            };
            name = target;
            if !response.answers.iter().any(|record| record.name == name) {
                response = self.ask(&name, kind).await?;
            }
        }
        Err("the name has too many aliases".into())
    }

    /// A response without records, or with an error code, is an error.
    async fn ask(self, name: &Name, kind: RecordType) -> Result<DnsResponse, NetError> {
        if !self.is_tcp_only {
            match self.over_udp(name, kind).await {
                Ok(response) if !response.truncation => return Ok(DnsError::from_response(response)?),
                // An answer that was cut inside a record cannot be decoded.
                Ok(_) | Err(NetError::Proto(_)) => {}
                Err(error) => return Err(error),
            }
        }
        let response = timeout(self.timeout, self.over_tcp(name, kind)).await.unwrap_or(Err(NetError::Timeout))?;
        Ok(DnsError::from_response(response)?)
    }

    async fn over_udp(self, name: &Name, kind: RecordType) -> Result<DnsResponse, NetError> {
        let stream = UdpClientStream::builder(self.address, TokioRuntimeProvider::default());
        let (client, driver) = Client::from_sender(stream.with_timeout(Some(self.timeout)).build());
        exchange(client, driver, name, kind).await
    }

    async fn over_tcp(self, name: &Name, kind: RecordType) -> Result<DnsResponse, NetError> {
        let (connecting, sender) = TcpClientStream::new(self.address, None, None, TokioRuntimeProvider::default());
        let (client, driver) = Client::new(connecting.await?, sender);
        exchange(client, driver, name, kind).await
    }
}

/// `driver` does the IO of the client. It runs only as long as the query, so no task or socket is left behind.
async fn exchange(
    mut client: Client<TokioRuntimeProvider>,
    driver: impl Future,
    name: &Name,
    kind: RecordType,
) -> Result<DnsResponse, NetError> {
    let drive = async {
        driver.await;
        // The query has the reason for this end.
        std::future::pending().await
    };
    tokio::select! {
        response = client.query(name.clone(), DNSClass::IN, kind) => response,
        never = drive => never,
    }
}

fn alias_target(record: &Record) -> Option<Name> {
    match &record.data {
        RData::CNAME(alias) => Some(alias.0.clone()),
        _ => None,
    }
}
