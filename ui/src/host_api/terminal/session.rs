//! Connects a WebSocket with a program.

use std::future::pending;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use api::terminal::{ClientMessage, ServerMessage};
use axum::body::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use host_controls::{
    ControlError, HostAccess, Output, OutputChannel, OutputStream, Terminal, TerminalRequest,
    TerminalSession as ProgramSession, TerminalSize,
};
use hyper::upgrade::Upgraded;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_util::io::simplex;
use tracing::debug;

use super::IDLE_MAX;
use super::permits::TerminalPermit;
use crate::auth::audit::AuditedAction;
use crate::auth::token_end::TokenEnd;
use crate::host_api::HostApi;
use crate::http::client::Client;
use crate::http::websocket::{self, Socket, close};

/// Maximum size of a message from a client.
const MESSAGE_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of bytes of input that wait for the program. When it is reached, the session reads no more messages.
const INPUT_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of bytes that a client can leave unacknowledged, even if it asks for a larger window.
const WINDOW_MAX: u64 = 128 * 1024;

/// Time limit for the start of the program.
const START_DEADLINE: Duration = Duration::from_secs(10);

/// Interval of pings. Many proxies close connections that are silent for a minute.
const PING: Duration = Duration::from_secs(30);

/// Interval of pings while input waits for the program. The session then reads no messages, so only a failed ping shows that the client
/// has left. The first ping after that still succeeds, and the second one fails.
const PING_WHILE_WAITING: Duration = Duration::from_secs(1);

/// Silence after which the client counts as gone: two unanswered pings.
const PONG_DEADLINE: Duration = Duration::from_secs(60);

/// If a write takes longer, it had to wait for the client. This shows that the client still reads, although its pongs may be late.
const SHORT_WAIT: Duration = Duration::from_millis(100);

/// An idle session gets a warning this long before its end.
const WARN_BEFORE: Duration = Duration::from_secs(60);

/// Time for the client to read the rest of the output, and to close the WebSocket.
const FAREWELL_DEADLINE: Duration = Duration::from_secs(60);

/// Time for closing the WebSocket at shutdown, and if too many WebSockets are open.
const SHUTDOWN_DEADLINE: Duration = Duration::from_millis(250);

/// A session whose WebSocket is about to open.
pub(super) struct TerminalSession {
    pub(super) api: Arc<HostApi>,
    pub(super) client: Client,
    pub(super) wanted: TerminalRequest,
    pub(super) host_access: HostAccess,
    /// Number of bytes that the client can store. `None` if it does not acknowledge output.
    pub(super) window: Option<u64>,
    pub(super) permit: TerminalPermit,
    pub(super) action: AuditedAction,
    pub(super) token_end: TokenEnd,
}

/// How a session has ended.
#[derive(Debug)]
enum SessionEnd {
    /// The program has ended. `None` if its exit code is unknown.
    Exited(Option<i32>),
    /// The session failed, for this reason.
    Failed(String),
    /// The client has left, for this reason.
    Left(&'static str),
}

impl SessionEnd {
    /// The last message, with the result of the session. `None` if the client has left.
    fn message(&self) -> Option<Bytes> {
        let result = match self {
            Self::Exited(code) => code.ok_or("the command has ended, but its exit code is unknown".to_owned()),
            Self::Failed(reason) => Err(reason.clone()),
            Self::Left(_) => return None,
        };
        Some(ServerMessage::Ended(result).encode())
    }
}

/// The progress of the client.
#[derive(Clone, Copy, Debug)]
struct ClientProgress {
    /// Time of the last message. Pongs count.
    last_seen: Instant,
    /// Time of the last input.
    typed: Instant,
    /// Number of bytes of output that the client has processed.
    processed: u64,
    /// Whether input waits for the program. All later messages then wait too, including pongs and acknowledgements of output. So the
    /// client counts neither as silent nor as idle.
    is_input_waiting: bool,
}

impl TerminalSession {
    /// Runs the program until it ends or the client leaves.
    pub(super) async fn run(self, upgraded: Upgraded) {
        let Self { api, client, wanted, host_access, window, permit, mut action, token_end } = self;
        let (mut to_client, mut from_client) = websocket::open(upgraded, MESSAGE_BYTES_MAX).await.split();
        // In all cases, the program is killed before the client learns about the end.
        let end = tokio::select! {
            end = converse(&api, wanted, host_access, window, &mut action, &mut to_client, &mut from_client) => end,
            reason = token_end.reached() => SessionEnd::Failed(reason.to_string()),
            () = api.server.stop.cancelled() => SessionEnd::Failed("the peer is shutting down".to_owned()),
        };
        drop(permit);
        debug!(?end, "terminal closed");
        action.end(match &end {
            SessionEnd::Exited(_) => Ok(()),
            SessionEnd::Failed(reason) => Err(reason),
            SessionEnd::Left(reason) => Err(reason),
        });
        let mut socket = to_client.reunite(from_client).expect("both are halves of this socket");
        let farewell = async {
            if let Some(result) = end.message()
                && socket.send(Message::Binary(result)).await.is_err()
            {
                return;
            }
            close(&mut socket, CloseCode::Normal, "the session has ended").await;
        };
        // The session no longer counts as a terminal. Until its client has left, it counts as a WebSocket like those of the map.
        let permit = api.server.sockets.take(client);
        let must_end = async {
            match &permit {
                Some(permit) => permit.lost().await,
                None => sleep(SHUTDOWN_DEADLINE).await,
            }
        };
        tokio::select! {
            _ = timeout(FAREWELL_DEADLINE, farewell) => {}
            () = must_end => debug!("closed the WebSocket of an ended terminal, because too many are open"),
            () = async { api.server.stop.cancelled().await; sleep(SHUTDOWN_DEADLINE).await } => {}
        }
    }
}

/// Starts the program and connects it with the client.
async fn converse(
    api: &HostApi,
    wanted: TerminalRequest,
    host_access: HostAccess,
    window: Option<u64>,
    action: &mut AuditedAction,
    to_client: &mut SplitSink<Socket, Message>,
    from_client: &mut SplitStream<Socket>,
) -> SessionEnd {
    let is_for_person = wanted.tty;
    let (size_sender, resized) = watch::channel(wanted.size);
    action.may_have_effect = true;
    let terminal = match timeout(START_DEADLINE, api.host.terminal(wanted, host_access)).await {
        Ok(Ok(terminal)) => terminal,
        Ok(Err(error)) => {
            // A runtime that has stopped responding may have started the program.
            action.may_have_effect = matches!(error, ControlError::Unavailable(_));
            return SessionEnd::Failed(error.to_string());
        }
        Err(_) => return SessionEnd::Failed(format!("nothing has started within {} s", START_DEADLINE.as_secs())),
    };
    action.record_start();
    let Terminal { input, output, session } = terminal;
    let now = Instant::now();
    let progress = ClientProgress { last_seen: now, typed: now, processed: 0, is_input_waiting: false };
    let progress = watch::Sender::new(progress);
    let (keyboard, typed) = simplex::new(INPUT_BYTES_MAX);
    let sender = OutputSender {
        window: window.map(|window| window.min(WINDOW_MAX)),
        client: progress.subscribe(),
        is_for_person,
        resized,
        to_client,
    };
    tokio::select! {
        end = sender.run(output, session) => end,
        reason = receive(from_client, keyboard, &progress, &size_sender) => SessionEnd::Left(reason),
        () = pass_on(typed, input) => pending().await,
    }
}

/// Passes the client's input on to the program, and then closes the program's standard input.
async fn pass_on(mut typed: impl AsyncRead + Unpin, mut input: Pin<Box<dyn AsyncWrite + Send>>) {
    let passed = copy(&mut typed, &mut input).await;
    // The program may have closed its input. What the client sends after that is lost, as in any terminal.
    if passed.is_err() {
        drop(copy(&mut typed, &mut sink()).await);
    }
    drop(input.shutdown().await);
    pending::<()>().await;
}

/// Reads messages until the client leaves. Returns the reason.
async fn receive(
    from_client: &mut SplitStream<Socket>,
    mut keyboard: impl AsyncWrite + Unpin,
    progress: &watch::Sender<ClientProgress>,
    size_sender: &watch::Sender<TerminalSize>,
) -> &'static str {
    while let Some(Ok(message)) = from_client.next().await {
        progress.send_modify(|client| client.last_seen = Instant::now());
        let content = match message {
            Message::Binary(content) => content,
            Message::Text(text) => text.into(),
            _ => continue,
        };
        let Some(message) = ClientMessage::decode(&content) else { continue };
        match message {
            ClientMessage::Input(bytes) => {
                progress.send_modify(|client| (client.typed, client.is_input_waiting) = (Instant::now(), true));
                // This fails only after the end of the input.
                drop(keyboard.write_all(&bytes).await);
                progress.send_modify(|client| {
                    client.is_input_waiting = false;
                    (client.last_seen, client.typed) = (Instant::now(), Instant::now());
                });
            }
            ClientMessage::EndOfInput => drop(keyboard.shutdown().await),
            ClientMessage::Resize(size) => {
                size_sender.send_replace(size);
            }
            ClientMessage::Processed(bytes) => {
                progress.send_modify(|client| client.processed = client.processed.saturating_add(bytes));
            }
        }
    }
    "the client has disconnected"
}

/// Sends the output of a program to the client.
struct OutputSender<'a> {
    /// Number of bytes that the client can store. `None` if it does not acknowledge output.
    window: Option<u64>,
    client: watch::Receiver<ClientProgress>,
    /// Whether the program has a terminal. Only then the session can be idle. Other programs, like a backup, may be silent for hours.
    is_for_person: bool,
    resized: watch::Receiver<TerminalSize>,
    to_client: &'a mut SplitSink<Socket, Message>,
}

impl OutputSender<'_> {
    /// Runs until the program has ended, or the client is silent or idle.
    async fn run(mut self, mut output: OutputStream, mut session: Box<dyn ProgramSession>) -> SessionEnd {
        let mut last_ping = Instant::now();
        let mut sent = 0;
        let mut has_output_ended = false;
        // `last_wait` is the end of the last write that had to wait for the client. `warned` is the time of the last activity before
        // the idle warning.
        let mut last_output = Instant::now();
        let mut last_wait = Instant::now();
        let mut warned = None;
        loop {
            let client = *self.client.borrow_and_update();
            // If input waits, acknowledgements wait behind it. Output is then sent without them, because the program may read its input
            // only after it has written its output.
            let has_room = self.window.is_none_or(|window| sent - client.processed.min(sent) < window);
            let may_send = !has_output_ended && (has_room || client.is_input_waiting);
            let active = client.typed.max(last_output);
            let can_be_idle = self.is_for_person && !client.is_input_waiting;
            let ping = if client.is_input_waiting { PING_WHILE_WAITING } else { PING };
            let message = tokio::select! {
                piece = output.next(), if may_send => match piece {
                    Some(Ok(piece)) => {
                        sent += piece.bytes.len() as u64;
                        last_output = Instant::now();
                        Message::Binary(ServerMessage::Output(piece).encode())
                    }
                    Some(Err(error)) => return SessionEnd::Failed(error.to_string()),
                    None => {
                        has_output_ended = true;
                        continue;
                    }
                },
                code = async { session.exit_code().await }, if has_output_ended => {
                    return code.map_or_else(|error| SessionEnd::Failed(error.to_string()), SessionEnd::Exited);
                }
                Ok(()) = self.client.changed() => continue,
                Ok(()) = self.resized.changed() => {
                    let size = *self.resized.borrow_and_update();
                    if let Err(error) = session.resize(size).await {
                        debug!(%error, "cannot resize the terminal");
                    }
                    continue;
                }
                () = sleep_until(client.last_seen.max(last_wait) + PONG_DEADLINE), if !client.is_input_waiting => {
                    return SessionEnd::Left("the client is silent");
                }
                () = sleep_until(active + IDLE_MAX), if can_be_idle => {
                    let minutes = IDLE_MAX.as_secs() / 60;
                    return SessionEnd::Failed(format!("the session was idle for {minutes} minutes"));
                }
                () = sleep_until(active + IDLE_MAX - WARN_BEFORE), if can_be_idle && warned != Some(active) => {
                    warned = Some(active);
                    Message::Binary(ServerMessage::Output(idle_warning()).encode())
                }
                () = sleep_until(last_ping + ping) => {
                    last_ping = Instant::now();
                    Message::Ping(Bytes::new())
                }
            };
            let started = Instant::now();
            if self.to_client.send(message).await.is_err() {
                return SessionEnd::Left("the connection has failed");
            }
            if started.elapsed() > SHORT_WAIT {
                last_wait = Instant::now();
            }
        }
    }
}

fn idle_warning() -> Output {
    let seconds = WARN_BEFORE.as_secs();
    let text = format!("\r\n[scope ends this idle session in {seconds} s; type something to keep it]\r\n");
    Output { channel: OutputChannel::Stderr, bytes: text.into() }
}
