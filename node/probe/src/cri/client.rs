//! The gRPC client for container runtimes at Unix sockets.

use std::error::Error as _;
use std::future::ready;
use std::io;
use std::path::Path;
use std::time::Duration;

use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use prost::Message;
use tokio::net::UnixStream;
use tokio::time::timeout;
use tonic::client::Grpc;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

/// Longest message that is read. The runtimes have the same limit for the messages that they send.
const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Longest error message that is passed on.
const REFUSAL_BYTES_MAX: usize = 1024;

/// A request to a container runtime.
pub trait RuntimeRequest: Message + Clone + 'static {
    /// Path of the method: `/SERVICE/NAME`.
    const METHOD: &'static str;
    /// The response. Some methods send several responses.
    type Response: Message + Default + 'static;
}

/// A connection to a container runtime. All clones use the same connection, which is closed when the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub struct RuntimeClient {
    grpc: Grpc<Channel>,
    /// Time limit of a response.
    limit: Duration,
}

/// Why a runtime cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The socket cannot be opened, or the connection has failed.
    #[error("{0}")]
    Connection(#[from] io::Error),
    /// The runtime did not respond in time.
    #[error("no response within {} s", .0.as_secs())]
    Silent(Duration),
    /// The runtime has refused the request.
    #[error("{message}")]
    Refused {
        /// One of the [codes of gRPC](https://grpc.io/docs/guides/status-codes/).
        code: Code,
        /// The reason, as a readable text.
        message: String,
    },
}

impl RuntimeError {
    /// Whether the runtime does not know the container or pod.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { code: Code::NotFound, .. })
    }

    /// Whether the program at the socket does not know the method.
    #[must_use]
    pub fn is_unimplemented(&self) -> bool {
        matches!(self, Self::Refused { code: Code::Unimplemented, .. })
    }
}

impl From<Status> for RuntimeError {
    fn from(status: Status) -> Self {
        let message = status.message();
        let message = message[..message.floor_char_boundary(REFUSAL_BYTES_MAX)].to_owned();
        // tonic also reports a failed connection as a status. Only such a status has a source.
        match status.source() {
            Some(_) => Self::Connection(io::Error::other(message)),
            None => Self::Refused { code: status.code(), message },
        }
    }
}

impl RuntimeClient {
    /// Connects to the runtime at a socket. `limit` is the time limit for the connection attempt, and for each response.
    ///
    /// # Errors
    /// [`RuntimeError`]
    ///
    /// # Panics
    /// Outside of a Tokio runtime.
    pub async fn connect(socket: &Path, limit: Duration) -> Result<Self, RuntimeError> {
        let connect = async {
            // tonic gets only this one stream, so it cannot reconnect. The caller must notice a restart of the runtime.
            let mut stream = Some(TokioIo::new(UnixStream::connect(socket).await?));
            let closed = || io::Error::other("the runtime has closed the connection");
            let connector = tower::service_fn(move |_| ready(stream.take().ok_or_else(closed)));
            let channel = Endpoint::from_static("http://localhost").connect_with_connector(connector).await;
            let grpc = Grpc::new(channel.map_err(io::Error::other)?).max_decoding_message_size(MESSAGE_BYTES_MAX);
            Ok(Self { grpc, limit })
        };
        timeout(limit, connect).await.map_err(|_| RuntimeError::Silent(limit))?
    }

    /// The same connection with another time limit for responses.
    #[must_use]
    pub fn with_limit(&self, limit: Duration) -> Self {
        Self { grpc: self.grpc.clone(), limit }
    }

    /// Sends a request that has one response.
    ///
    /// # Errors
    /// [`RuntimeError`]
    pub async fn call<R: RuntimeRequest>(&self, request: &R) -> Result<R::Response, RuntimeError> {
        let call = async {
            let mut responses = self.open(request).await?;
            let response = responses.message().await?;
            // The status comes after the response.
            while responses.message().await?.is_some() {}
            response.ok_or_else(|| io::Error::other("a response is empty").into())
        };
        timeout(self.limit, call).await.map_err(|_| RuntimeError::Silent(self.limit))?
    }

    /// Sends a request that can have many responses. Waits until the runtime begins to respond. A stream of events can
    /// begin days later, with the first event.
    ///
    /// # Errors
    /// [`RuntimeError`]
    pub async fn open<R: RuntimeRequest>(&self, request: &R) -> Result<Streaming<R::Response>, RuntimeError> {
        let mut request = Request::new(request.clone());
        // Containers of Kubernetes are in this namespace of containerd. Only containerd's own API needs the header.
        request.metadata_mut().insert("containerd-namespace", MetadataValue::from_static("k8s.io"));
        let mut grpc = self.grpc.clone();
        grpc.ready().await.map_err(io::Error::other)?;
        let method = PathAndQuery::from_static(R::METHOD);
        Ok(grpc.server_streaming(request, method, ProstCodec::default()).await?.into_inner())
    }
}
