//! `scope exec`: runs a command in a container of any host, or opens a shell on a host.

use std::collections::BTreeSet;
use std::future::pending;
use std::io::{self, ErrorKind, IsTerminal as _};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use api::client::{PeerWebSocket, encoded};
use api::printable::{REASON_COLUMNS_MAX, fitted};
use api::terminal::{ClientMessage, Output, OutputChannel, PROTOCOL, ServerMessage, TerminalSize};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use hyper::Method;
use hyper::body::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::signal::unix::{Signal, SignalKind};
use tokio::time::sleep;
use tokio_tungstenite::tungstenite::Message;

use crate::args::ExecArgs;
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::{note, parameter};
use crate::client::local_peer::block_on;
use crate::client::target::{self, label};
use crate::control::raw_terminal::{self, RawTerminal};
use crate::process::signals::{SIGNAL_BASE, end_signal, wait_for};

/// Exit code if the command could not be started, or if the connection was lost. Docker uses the same code.
pub(crate) const FAILED: u8 = 125;

/// Columns and rows for a terminal that does not report its size.
const USUAL_SIZE: (u16, u16) = (80, 24);

/// Maximum number of bytes that are read from standard input at once.
const INPUT_BYTES_MAX: usize = 16 << 10;

/// Interval of messages that tell the host that this program still runs. After a minute without messages, the host ends
/// the command. Responses to the host's pings are not enough: while the output is blocked, for example by a pager, this
/// program reads no pings.
const PONG: Duration = Duration::from_secs(20);

/// How this program is connected to the command in the container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mode {
    /// Whether to pass on standard input.
    interactive: bool,
    /// Whether the command gets a terminal.
    tty: bool,
}

/// Runs a command and returns its exit code.
pub(crate) fn exec(args: &ExecArgs) -> Result<u8> {
    let code = block_on(async {
        let mode = Mode::of(args, io::stdin().is_terminal(), io::stdout().is_terminal());
        let requests = HostRequests::new(&args.reach).await?;
        let (host, path) = target(&requests, args, mode).await?;
        let request = requests.request(Method::GET, &host, &path).await?;
        let socket = requests.peer.open_websocket(request, PROTOCOL).await;
        session(socket.map_err(|error| requests.explain(&host, error.into()))?, mode).await
    })?;
    // Programs on Linux have exit codes up to 255.
    Ok(u8::try_from(code).unwrap_or(FAILED))
}

impl Mode {
    /// By default, standard input is passed on only if the output is a terminal too. In `scope exec web -- cat log | less`, the keys
    /// are for `less`.
    fn of(args: &ExecArgs, stdin_is_terminal: bool, stdout_is_terminal: bool) -> Self {
        let tty = args.tty || (stdin_is_terminal && stdout_is_terminal);
        Self { interactive: args.interactive || (tty && stdin_is_terminal), tty }
    }
}

/// The peer ID of the host, and the rest of the route.
async fn target(requests: &HostRequests, args: &ExecArgs, mode: Mode) -> Result<(String, String)> {
    let (columns, rows) = raw_terminal::size().unwrap_or(USUAL_SIZE);
    let size = format!("columns={columns}&rows={rows}");
    let options = options(args);
    if let Some(name) = args.node.strip_suffix('/').filter(|name| !name.is_empty()) {
        ensure!(args.command.is_empty(), "a host offers only a shell: type the command there");
        ensure!(options.is_empty(), "a host offers only a shell, without --user, --env and --workdir");
        return Ok((target::find_host(&requests.peer, name).await?.to_string(), format!("shell?{size}")));
    }
    let replicas = target::find_in_pods(&requests.peer, &args.node, args.container.as_deref()).await?.containers;
    // A replica on this host needs no key.
    let container = replicas.iter().min_by_key(|replica| {
        (replica.is_stale, replica.state != "running", replica.host.as_str() != requests.about.id)
    });
    let container = container.expect("a name that was found has a container");
    // The name of a container in a pod is `HOST/POD/CONTAINER`.
    let running = || replicas.iter().filter(|replica| replica.state == "running");
    match BTreeSet::from_iter(running().map(|replica| Vec::from_iter(replica.name.split('/').take(2)))).len() {
        count @ 2.. => note(&format!("using {}, one of {count} replicas", label(container))),
        _ if running().count() > 1 => note(&format!("using {}; -c chooses another container", label(container))),
        _ => {}
    }
    let host = container.host.to_string();
    let command: String = args.command.iter().map(|word| format!("command={}&", encoded(word))).collect();
    let id = encoded(container.id.as_str());
    let tty = u8::from(mode.tty);
    Ok((host, format!("containers/{id}/exec?{command}tty={tty}&{size}{options}")))
}

/// The parameters for the user, the directory and the variables.
fn options(args: &ExecArgs) -> String {
    let with_value = |variable: &String| match variable.contains('=') {
        true => Some(variable.clone()),
        false => std::env::var(variable).ok().map(|value| format!("{variable}={value}")),
    };
    let variables = args.env.iter().map(|variable| parameter("env", with_value(variable)));
    [parameter("user", args.user.as_ref()), parameter("workdir", args.workdir.as_ref())]
        .into_iter()
        .chain(variables)
        .collect()
}

/// Connects this program's input and output with the command until the command ends. Returns the exit code.
async fn session(socket: PeerWebSocket, mode: Mode) -> Result<i32> {
    let (to_host, from_host) = socket.split();
    let resized = wait_for(SignalKind::window_change())?;
    let ended = end_signal()?;
    let terminal = (mode.tty && io::stdin().is_terminal()).then(RawTerminal::enter).transpose();
    let terminal = terminal.context("cannot switch the terminal to raw mode")?;
    let input = async {
        send_input(to_host, resized, mode).await;
        // The connection is lost. The remaining output says whether the command has ended.
        pending().await
    };
    // Reading, writing and signals must not wait for each other. For example, Ctrl-C must work while the output is
    // blocked.
    let code = tokio::select! {
        code = print_output(from_host) => code?,
        code = input => code,
        code = ended => return Ok(code),
    };
    if let Some(terminal) = terminal.filter(|_| !was_killed(code)) {
        terminal.leave();
    }
    Ok(code)
}

/// Whether a command with this exit code was ended from outside, for example because its container was stopped.
fn was_killed(code: i32) -> bool {
    [libc::SIGHUP, libc::SIGKILL, libc::SIGTERM].contains(&(code - SIGNAL_BASE))
}

/// Prints what the command writes. Returns its exit code.
async fn print_output(mut from_host: SplitStream<PeerWebSocket>) -> Result<i32> {
    let mut stdout = tokio::io::stdout();
    let mut stderr = tokio::io::stderr();
    while let Some(message) = from_host.next().await {
        let message = match message.context("the connection to the host was lost")? {
            Message::Binary(message) => message,
            Message::Close(_) => break,
            _ => continue,
        };
        let is_open = match ServerMessage::decode(&message) {
            Some(ServerMessage::Output(Output { channel: OutputChannel::Stdout, bytes })) => {
                write(&mut stdout, &bytes).await?
            }
            Some(ServerMessage::Output(Output { bytes, .. })) => write(&mut stderr, &bytes).await?,
            Some(ServerMessage::Ended(result)) => {
                return result.map_err(|reason| anyhow!(fitted(&reason, REASON_COLUMNS_MAX)));
            }
            None => true,
        };
        if !is_open {
            // This signal would end a local command, for example `yes` in `yes | head`.
            return Ok(SIGNAL_BASE + libc::SIGPIPE);
        }
    }
    bail!("the connection to the host was lost")
}

/// Writes bytes. Returns `false` if nobody reads them any more.
async fn write(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> Result<bool> {
    let written = async {
        to.write_all(bytes).await?;
        to.flush().await
    };
    match written.await {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        written => written.context("cannot write the output").map(|()| true),
    }
}

/// Sends what people type, and changes of the terminal's size. Returns when the connection is lost.
async fn send_input(mut to_host: SplitSink<PeerWebSocket, Message>, mut resized: Signal, mode: Mode) {
    let mut stdin = tokio::io::stdin();
    let mut buffer = vec![0; INPUT_BYTES_MAX];
    let mut is_open = mode.interactive;
    let mut next = if is_open { None } else { Some(Message::binary(ClientMessage::EndOfInput.encode())) };
    loop {
        if let Some(message) = next.take()
            && to_host.send(message).await.is_err()
        {
            return;
        }
        next = tokio::select! {
            read = stdin.read(&mut buffer), if is_open => match read {
                // Reading fails if the terminal has been closed.
                Ok(0) | Err(_) => {
                    is_open = false;
                    Some(Message::binary(ClientMessage::EndOfInput.encode()))
                }
                Ok(count) => Some(Message::binary(ClientMessage::Input(Bytes::copy_from_slice(&buffer[..count])).encode())),
            },
            _ = resized.recv() => {
                let size = raw_terminal::size().filter(|_| mode.tty);
                size.map(|(columns, rows)| Message::binary(ClientMessage::Resize(TerminalSize { rows, columns }).encode()))
            }
            () = sleep(PONG) => Some(Message::Pong(Bytes::new())),
        };
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, CliCommand};

    #[test]
    fn the_command_gets_the_keys_only_if_it_also_has_a_terminal() {
        // Columns: the flags; whether standard input and output are terminals; whether the command gets the input and a
        // terminal.
        let cases = [
            ("", [true, true], [true, true]),
            ("", [true, false], [false, false]), // as in `scope exec web -- cat log | less`
            ("", [false, true], [false, false]),
            ("-i", [true, false], [true, false]),
            ("-i", [false, true], [true, false]),
            ("-t", [true, false], [true, true]),
            ("-t", [false, false], [false, true]),
        ];
        for (flags, [stdin, stdout], [interactive, tty]) in cases {
            let arguments = ["scope", "exec"].into_iter().chain(flags.split_whitespace()).chain(["web"]);
            let cli = Cli::try_parse_from(arguments).expect("valid flags");
            let CliCommand::Exec(args) = cli.command else { panic!("not exec") };
            assert_eq!(Mode::of(&args, stdin, stdout), Mode { interactive, tty }, "{flags:?} {stdin} {stdout}");
        }
    }
}
