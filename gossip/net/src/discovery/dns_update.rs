//! Queries and updates a zone's primary server, over one TCP connection with one request at a time. Each update is
//! signed with TSIG.
//!
//! The DNS library's own client is not used, because it hides why a server rejects our key. A server that does not know the
//! key or its secret cannot sign its answer, so the client would only report an invalid signature. But people must know
//! whether the name of the key, its secret or the clock is wrong.

use std::future::Future;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use hickory_client::proto::ProtoError;
use hickory_client::proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_client::proto::rr::rdata::tsig::TsigError;
use hickory_client::proto::rr::{Name, RData, Record, RecordType};
use outbound::dns::LookupError;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::dns::MeshName;
use super::key_file::{FUDGE_SECS, TsigKey};

/// Timeout for a connection, and for each answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A connection to a DNS server. It cannot be used after an error.
#[derive(Debug)]
pub(super) struct DnsConnection {
    stream: TcpStream,
    server: SocketAddr,
}

/// Why an update failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DnsUpdateError {
    /// No server is configured, and the zone's own server cannot be found in DNS.
    #[error("cannot find the DNS server of the zone of {name} ({reason}): set it with --dns-server")]
    NoServer {
        /// The mesh's name.
        name: String,
        /// Error of the lookup.
        reason: LookupError,
    },
    /// The server cannot be reached, or does not speak DNS.
    #[error("cannot query the DNS server {server}: {reason}")]
    Unreachable {
        /// The server's address.
        server: SocketAddr,
        /// The error.
        reason: String,
    },
    /// The server has no zone that contains the name.
    #[error("the DNS server {server} has no zone for {name}: add the zone, or use the server that has it")]
    NoZone {
        /// The server's address.
        server: SocketAddr,
        /// The mesh's name.
        name: String,
    },
    /// The server does not know our key.
    #[error("the DNS server {server} does not know the key {key}: add it to the server, with the same algorithm")]
    UnknownKey {
        /// The server's address.
        server: SocketAddr,
        /// The key's name.
        key: String,
    },
    /// The server has another secret for our key.
    #[error("the DNS server {server} has another secret for the key {key}")]
    WrongSecret {
        /// The server's address.
        server: SocketAddr,
        /// The key's name.
        key: String,
    },
    /// The clocks of the server and of this host differ too much.
    #[error("the clocks of the DNS server {server} and of this host differ by more than {FUDGE_SECS} s: set them")]
    WrongTime {
        /// The server's address.
        server: SocketAddr,
    },
    /// The server knows our key, but does not allow it to change these records.
    #[error("the DNS server {server} does not allow the key {key} to change {name}: change the zone's update policy")]
    Refused {
        /// The server's address.
        server: SocketAddr,
        /// The key's name.
        key: String,
        /// The mesh's name.
        name: String,
    },
    /// The server failed. For example, BIND fails when the 101st peer registers, unless its limit of records is raised.
    #[error(
        "the DNS server {server} failed: see its log. BIND allows only 100 peers under one name, unless \
         `max-records-per-type 0` is set in the zone"
    )]
    ServerFailure {
        /// The server's address.
        server: SocketAddr,
    },
    /// The server answered with another error.
    #[error("the DNS server {server} answered with the error {code}")]
    Failed {
        /// The server's address.
        server: SocketAddr,
        /// The error code of the answer.
        code: ResponseCode,
    },
    /// The answer is not signed with our key, so it may come from anyone.
    #[error("the answer of the DNS server {server} is not signed with the key {key}: {reason}")]
    Unsigned {
        /// The server's address.
        server: SocketAddr,
        /// The key's name.
        key: String,
        /// Error of the DNS library.
        reason: String,
    },
}

impl DnsConnection {
    /// Connects to a server.
    ///
    /// # Errors
    /// [`DnsUpdateError::Unreachable`].
    pub(super) async fn open(server: SocketAddr) -> Result<DnsConnection, DnsUpdateError> {
        let stream = bounded(server, TcpStream::connect(server)).await?;
        Ok(DnsConnection { stream, server })
    }

    /// The server's address.
    pub(super) fn server(&self) -> SocketAddr {
        self.server
    }

    /// The server's zone that contains a mesh's name.
    ///
    /// # Errors
    /// [`DnsUpdateError`].
    pub(super) async fn zone_of(&mut self, mesh: &MeshName) -> Result<Name, DnsUpdateError> {
        let answer = self.query(mesh.as_name().clone(), RecordType::SOA).await?;
        // The SOA record is in the answer section if the zone begins at this name, otherwise in the authority section.
        let mut records = answer.answers.iter().chain(&answer.authorities);
        let is_zone = |record: &&Record| {
            matches!(record.data, RData::SOA(_)) && !record.name.is_root() && record.name.zone_of(mesh.as_name())
        };
        match records.find(is_zone) {
            Some(soa) if answer.authoritative => Ok(soa.name.clone()),
            _ => Err(DnsUpdateError::NoZone { server: self.server, name: mesh.to_string() }),
        }
    }

    /// The records of a name and type. Empty if there are none.
    ///
    /// # Errors
    /// [`DnsUpdateError::Unreachable`].
    pub(super) async fn records(&mut self, name: Name, kind: RecordType) -> Result<Vec<Record>, DnsUpdateError> {
        Ok(self.query(name, kind).await?.answers.clone())
    }

    /// Sends an update of the records of `mesh`.
    ///
    /// # Errors
    /// [`DnsUpdateError`]. After [`DnsUpdateError::Unreachable`] and [`DnsUpdateError::Unsigned`] it is unknown whether
    /// the server applied the update. After all other errors the records are unchanged.
    pub(super) async fn update(
        &mut self,
        mut message: Message,
        key: &TsigKey,
        mesh: &MeshName,
    ) -> Result<(), DnsUpdateError> {
        let server = self.server;
        let signed = message.finalize(key.signer(), unix_time()).map_err(|error| self.broken(&error))?;
        let mut verifier = signed.expect("a TSIG signer returns a verifier for the answer");
        let bytes = self.exchange(&message).await?;
        let answer = self.decode(&message, &bytes)?;
        let name = key.name().to_ascii();
        // A server that does not know the key or its secret cannot sign its answer. Accepting an error without a
        // signature is safe, because a forged error only makes us try again.
        match answer.signature().and_then(|tsig| tsig.data.error) {
            Some(TsigError::BadKey) => return Err(DnsUpdateError::UnknownKey { server, key: name }),
            Some(TsigError::BadSig | TsigError::BadTrunc) => {
                return Err(DnsUpdateError::WrongSecret { server, key: name });
            }
            Some(TsigError::BadTime) => return Err(DnsUpdateError::WrongTime { server }),
            Some(TsigError::Unknown(_)) | None => {}
        }
        match answer.response_code {
            ResponseCode::NoError => {}
            ResponseCode::Refused => {
                return Err(DnsUpdateError::Refused { server, key: name, name: mesh.to_string() });
            }
            ResponseCode::NotAuth | ResponseCode::NotZone => {
                return Err(DnsUpdateError::NoZone { server, name: mesh.to_string() });
            }
            ResponseCode::ServFail => return Err(DnsUpdateError::ServerFailure { server }),
            code => return Err(DnsUpdateError::Failed { server, code }),
        }
        let unsigned = |error: ProtoError| DnsUpdateError::Unsigned { server, key: name, reason: error.to_string() };
        verifier.verify(&bytes).map(drop).map_err(unsigned)
    }

    async fn query(&mut self, name: Name, kind: RecordType) -> Result<Message, DnsUpdateError> {
        let mut message = Message::new(rand::random(), MessageType::Query, OpCode::Query);
        message.add_query(Query::query(name, kind));
        let bytes = self.exchange(&message).await?;
        self.decode(&message, &bytes)
    }

    /// Sends one request and reads its answer. Both have a length prefix (RFC 1035 §4.2.2).
    async fn exchange(&mut self, request: &Message) -> Result<Vec<u8>, DnsUpdateError> {
        let request = request.to_vec().map_err(|error| self.broken(&error))?;
        let length = u16::try_from(request.len()).map_err(|error| self.broken(&error))?;
        let framed = [&length.to_be_bytes()[..], &request].concat();
        let stream = &mut self.stream;
        let exchanged = async {
            stream.write_all(&framed).await?;
            let mut answer = vec![0; usize::from(stream.read_u16().await?)];
            stream.read_exact(&mut answer).await?;
            Ok(answer)
        };
        bounded(self.server, exchanged).await
    }

    fn decode(&self, request: &Message, bytes: &[u8]) -> Result<Message, DnsUpdateError> {
        let answer = Message::from_vec(bytes).map_err(|error| self.broken(&error))?;
        if answer.id != request.id || answer.message_type != MessageType::Response {
            return Err(self.broken(&"the answer does not belong to the request"));
        }
        Ok(answer)
    }

    fn broken(&self, reason: &dyn ToString) -> DnsUpdateError {
        DnsUpdateError::Unreachable { server: self.server, reason: reason.to_string() }
    }
}

async fn bounded<T>(server: SocketAddr, asked: impl Future<Output = std::io::Result<T>>) -> Result<T, DnsUpdateError> {
    let reason = match tokio::time::timeout(TIMEOUT, asked).await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {} s", TIMEOUT.as_secs()),
    };
    Err(DnsUpdateError::Unreachable { server, reason })
}

/// Seconds since 1970. If the clock shows a time before 1970, the result is 0, and the server then reports a wrong
/// time.
fn unix_time() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use hickory_client::proto::rr::rdata::TSIG;
    use hickory_client::proto::rr::rdata::tsig::{TsigAlgorithm, make_tsig_record};
    use tokio::net::TcpListener;

    use super::super::dns_records;
    use super::*;

    #[tokio::test]
    async fn an_update_succeeds_only_if_the_answer_is_signed_with_our_key() {
        type Want = fn(&DnsUpdateError) -> bool;
        let cases: [(ResponseCode, Option<Option<TsigError>>, Want); 9] = [
            // columns: response code, TSIG record and its error, expected result. None of the answers is signed.
            (ResponseCode::NoError, None, |e| matches!(e, DnsUpdateError::Unsigned { .. })),
            (ResponseCode::NoError, Some(None), |e| matches!(e, DnsUpdateError::Unsigned { .. })),
            (ResponseCode::NotAuth, Some(Some(TsigError::BadTime)), |e| matches!(e, DnsUpdateError::WrongTime { .. })),
            (ResponseCode::NotAuth, Some(Some(TsigError::BadKey)), |e| matches!(e, DnsUpdateError::UnknownKey { .. })),
            (ResponseCode::NotAuth, Some(Some(TsigError::BadSig)), |e| matches!(e, DnsUpdateError::WrongSecret { .. })),
            (ResponseCode::NotAuth, None, |e| matches!(e, DnsUpdateError::NoZone { .. })),
            (ResponseCode::Refused, None, |e| matches!(e, DnsUpdateError::Refused { .. })),
            (ResponseCode::ServFail, None, |e| matches!(e, DnsUpdateError::ServerFailure { .. })),
            (ResponseCode::NotImp, None, |e| matches!(e, DnsUpdateError::Failed { code: ResponseCode::NotImp, .. })),
        ];
        for (code, tsig, want) in cases {
            let error = answered(|request| {
                let mut answer = Message::response(request.id, OpCode::Update);
                answer.metadata.response_code = code;
                if let Some(error) = tsig {
                    answer.set_signature(Box::new(unsigned(request.id, error)));
                }
                answer.to_vec().unwrap()
            })
            .await
            .unwrap_err();
            assert!(want(&error), "{code} {tsig:?}: {error:?}");
        }
    }

    #[tokio::test]
    async fn an_invalid_answer_is_an_error() {
        type Answer = fn(&Message) -> Vec<u8>;
        let cases: [(&str, Answer); 4] = [
            ("nothing", |_| Vec::new()),
            ("no message", |_| vec![0xff; 40]),
            ("the request", |request| request.to_vec().unwrap()),
            ("to another request", |request| {
                Message::response(request.id.wrapping_add(1), OpCode::Update).to_vec().unwrap()
            }),
        ];
        for (what, answer) in cases {
            let error = answered(answer).await.unwrap_err();
            assert!(matches!(error, DnsUpdateError::Unreachable { .. }), "{what}: {error:?}");
        }
    }

    /// The result of an update if the server sends this answer.
    async fn answered(answer: impl Fn(&Message) -> Vec<u8>) -> Result<(), DnsUpdateError> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let server = listener.local_addr().unwrap();
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; usize::from(stream.read_u16().await.unwrap())];
            stream.read_exact(&mut request).await.unwrap();
            let answer = answer(&Message::from_vec(&request).unwrap());
            stream.write_u16(u16::try_from(answer.len()).unwrap()).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        };
        let update = async {
            let mesh = MeshName::default();
            let key = "key k { algorithm hmac-sha256; secret \"c2VjcmV0\"; };".parse().unwrap();
            let message = dns_records::update(mesh.as_name(), Vec::new(), Vec::new());
            DnsConnection::open(server).await?.update(message, &key, &mesh).await
        };
        tokio::join!(serve, update).1
    }

    fn unsigned(id: u16, error: Option<TsigError>) -> Record<TSIG> {
        let tsig = TSIG::new(TsigAlgorithm::HmacSha256, unix_time(), FUDGE_SECS, Vec::new(), id, error, Vec::new());
        make_tsig_record(Name::from_ascii("k.").unwrap(), tsig)
    }
}
