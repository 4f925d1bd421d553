//! An HTTP client that sends paths and headers exactly as they are given. It decompresses all responses and messages.

use std::io::{Read, Write as _};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{ACCEPT_ENCODING, AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE, HOST};
use hyper::http::request::Builder;
use hyper::upgrade::Upgraded;
use hyper::{HeaderMap, Request};
use hyper_util::rt::TokioIo;
use rpc::streams::ByteStream;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use super::in_time;

/// The server closes idle connections. A busy test can miss that, so it does not use an older one again.
const IDLE_MAX: Duration = Duration::from_secs(4);

/// Sends requests over one connection. It opens a new one only if the server has closed it, or if a stream uses it.
pub struct Client {
    address: SocketAddr,
    sender: Option<(SendRequest<String>, Instant)>,
    /// Number of connections that this client has opened.
    pub connections: usize,
}

/// The response to a request.
pub struct Response {
    pub status: u16,
    pub headers: HeaderMap,
    /// Empty for a stream.
    pub body: String,
    pub stream: Option<MessageStream>,
}

/// The messages of a WebSocket, or server-sent events.
pub enum MessageStream {
    Socket(Box<WebSocketStream<TokioIo<Upgraded>>>),
    Events { body: Incoming, gzip: Option<Box<flate2::write::GzDecoder<Vec<u8>>>>, unread: Vec<u8> },
}

/// A `GET` request with a token.
pub fn get(path: &str, login: &str) -> Builder {
    Request::get(path).header(AUTHORIZATION, format!("Bearer {login}"))
}

/// Adds the headers that open a WebSocket.
pub fn websocket(request: Builder) -> Builder {
    let headers = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA=="),
    ];
    headers.into_iter().fold(request, |request, (name, value)| request.header(name, value))
}

/// Adds the header that allows compression.
pub fn compressed(request: Builder) -> Builder {
    request.header(ACCEPT_ENCODING, "gzip")
}

impl Client {
    pub fn new(address: SocketAddr) -> Self {
        Self { address, sender: None, connections: 0 }
    }

    /// Sends a request without a body.
    pub async fn send(&mut self, request: Builder) -> Response {
        self.send_with_body(request, "").await
    }

    pub async fn send_with_body(&mut self, request: Builder, body: &str) -> Response {
        let mut request = request.body(body.to_owned()).expect("a valid request");
        request.headers_mut().entry(HOST).or_insert(self.address.to_string().parse().expect("a valid header"));
        let mut sender = self.ready_sender().await;
        let response = exchange(&mut sender, request).await;
        self.sender = response.stream.is_none().then(|| (sender, Instant::now()));
        response
    }

    async fn ready_sender(&mut self) -> SendRequest<String> {
        if let Some((mut sender, used)) = self.sender.take()
            && used.elapsed() < IDLE_MAX
            && sender.ready().await.is_ok()
        {
            return sender;
        }
        self.connections += 1;
        let socket = TcpStream::connect(self.address).await.expect("the service listens");
        socket.set_nodelay(true).expect("a TCP socket");
        start_http(socket).await
    }
}

/// Sends one `GET` request over a stream to a host.
pub async fn get_over(stream: impl ByteStream + 'static, path: &str) -> Response {
    let request = Request::get(path).header(HOST, "localhost").body(String::new()).expect("a valid request");
    exchange(&mut start_http(stream).await, request).await
}

async fn start_http(stream: impl ByteStream + 'static) -> SendRequest<String> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.expect("HTTP/1 has no handshake");
    tokio::spawn(connection.with_upgrades());
    sender
}

async fn exchange(sender: &mut SendRequest<String>, request: Request<String>) -> Response {
    let what = format!("{} {}", request.method(), request.uri());
    let reply = async {
        let response = sender.send_request(request).await.unwrap_or_else(|error| panic!("{what}: {error:?}"));
        Response::read(response).await
    };
    in_time(&what, reply).await
}

impl Response {
    async fn read(response: hyper::Response<Incoming>) -> Self {
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let mut reply = Self { status, headers, body: String::new(), stream: None };
        let is_gzip = reply.header(CONTENT_ENCODING.as_str()) == "gzip";
        if status == 101 {
            let upgraded = TokioIo::new(hyper::upgrade::on(response).await.expect("the connection stays open"));
            let socket = WebSocketStream::from_raw_socket(upgraded, Role::Client, None).await;
            reply.stream = Some(MessageStream::Socket(Box::new(socket)));
        } else if reply.header(CONTENT_TYPE.as_str()) == "text/event-stream" {
            let gzip = is_gzip.then(|| Box::new(flate2::write::GzDecoder::new(Vec::new())));
            reply.stream = Some(MessageStream::Events { body: response.into_body(), gzip, unread: Vec::new() });
        } else {
            let bytes = response.into_body().collect().await.expect("a complete body").to_bytes();
            let is_gzip = is_gzip && !bytes.is_empty();
            reply.body = if is_gzip { text(flate2::read::GzDecoder::new(&*bytes)) } else { text(&*bytes) };
        }
        reply
    }

    /// The value of a header. Empty if the response does not have it.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// The document of a successful response. Otherwise, the status and the text.
    pub fn json(&self) -> Result<Value, String> {
        let document = serde_json::from_str(&self.body).ok().filter(|_| self.status == 200);
        document.ok_or_else(|| format!("{} {}", self.status, self.body))
    }

    /// The stream. Otherwise, the status and the text.
    pub fn into_stream(self) -> Result<MessageStream, String> {
        self.stream.ok_or_else(|| format!("{} {}", self.status, self.body))
    }
}

impl MessageStream {
    /// The next message or event. `None` if the stream has ended.
    pub async fn next(&mut self) -> Option<String> {
        match self {
            Self::Socket(socket) => loop {
                match socket.next().await?.ok()? {
                    Message::Text(message) => return Some(message.to_string()),
                    Message::Binary(message) => return Some(text(flate2::read::DeflateDecoder::new(&*message))),
                    _ => {}
                }
            },
            Self::Events { body, gzip, unread } => loop {
                if let Some(end) = unread.windows(2).position(|pair| pair == b"\n\n") {
                    return Some(String::from_utf8(unread.drain(..end + 2).collect()).expect("UTF-8"));
                }
                let part = body.frame().await?.ok()?.into_data().ok()?;
                match gzip {
                    Some(gzip) => {
                        gzip.write_all(&part).and_then(|()| gzip.flush()).expect("a valid GZIP stream");
                        unread.append(gzip.get_mut());
                    }
                    None => unread.extend(part),
                }
            },
        }
    }
}

fn text(mut reader: impl Read) -> String {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).expect("a valid compressed stream");
    String::from_utf8_lossy(&bytes).into_owned()
}
