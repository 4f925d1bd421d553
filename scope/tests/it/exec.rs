//! Tests `scope exec` against a fake peer, also in a terminal.

use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};

use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, ioctl_tiocsctty, kill_process, setsid};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use serde_json::json;
use tungstenite::{Message, WebSocket};

use crate::command::{run, said, scope};
use crate::fake_peer::{FakePeer, FakeRequest, FakeResponse, OTHER_HOST, OWN_HOST};

/// The result of a command with exit code 3.
const EXIT_3: &str =
    r#"{"status":"Failure","reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"3"}]}}"#;

/// The result of a command that was killed, for example because its container was stopped.
const KILLED: &str = r#"{"status":"Failure","details":{"causes":[{"reason":"ExitCode","message":"137"}]}}"#;

fn message(channel: u8, content: &[u8]) -> Message {
    Message::binary([&[channel], content].concat())
}

fn receive(socket: &mut WebSocket<UnixStream>) -> Option<Vec<u8>> {
    match socket.read() {
        Ok(Message::Binary(bytes)) => Some(bytes.to_vec()),
        _ => None,
    }
}

/// A peer whose terminal sessions are served by `session`.
fn peer(session: impl Fn(WebSocket<UnixStream>) + Clone + Send + Sync + 'static) -> FakePeer {
    FakePeer::start(move |request: &FakeRequest| {
        if !request.headers.contains_key("sec-websocket-key") {
            return FakeResponse::Json(500, json!({ "error": "no WebSocket" }));
        }
        FakeResponse::Socket(Box::new(session.clone()))
    })
}

#[test]
fn a_command_gets_its_input_and_returns_its_output_and_exit_code() {
    let peer = peer(|mut socket| {
        let mut input = Vec::new();
        loop {
            match receive(&mut socket).expect("a message").as_slice() {
                [0, typed @ ..] => input.extend_from_slice(typed),
                [255, 0] => break,
                other => panic!("unexpected message {other:?}"),
            }
        }
        for message in [message(1, &input), message(2, b"warning"), message(3, EXIT_3.as_bytes())] {
            socket.send(message).expect("the client reads");
        }
    });
    let mut command = scope("exec", peer.state_dir());
    command
        .args(["-i", "web", "--", "sort", "-k 1"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().expect("cargo has built scope");
    child.stdin.take().expect("a pipe").write_all(b"b\na\n").expect("the command reads");
    let output = child.wait_with_output().expect("a child of this test");
    assert_eq!((output.status.code(), &*output.stdout, &*said(&output)), (Some(3), &b"b\na\n"[..], "warning"));
    let target = &peer.requests()[0].target;
    let want = format!(
        "GET /api/hosts/{OWN_HOST}/containers/aaaa1111/exec?command=sort&command=-k%201&tty=0&columns=80&rows=24"
    );
    assert_eq!(*target, want);
}

#[test]
fn without_interactive_the_input_is_closed_at_once() {
    let peer = peer(|mut socket| {
        assert_eq!(receive(&mut socket), Some(vec![255, 0]));
        socket.send(message(3, br#"{"status":"Success"}"#)).expect("the client reads");
    });
    let output = run(scope("exec", peer.state_dir()).args(["web", "true"]));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
}

#[test]
fn a_command_that_cannot_be_started_returns_125() {
    let peer = FakePeer::start(|_| FakeResponse::Json(409, json!({ "error": "the container does not run" })));
    let output = run(scope("exec", peer.state_dir()).args(["web", "true"]));
    assert_eq!((output.status.code(), &*said(&output)), (Some(125), "scope: the container does not run\n"));
}

#[test]
fn a_host_name_with_a_slash_opens_a_shell_on_the_host() {
    let peer = peer(|mut socket| socket.send(message(3, br#"{"status":"Success"}"#)).expect("the client reads"));
    let output = run(scope("exec", peer.state_dir()).arg("beta/"));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert_eq!(peer.requests()[0].target, format!("GET /api/hosts/{OTHER_HOST}/shell?columns=80&rows=24"));
}

/// A terminal in which a command runs.
pub(crate) struct Terminal {
    /// The side of a terminal where a person sees and types.
    screen: File,
    program_side: OwnedFd,
}

impl Terminal {
    pub(crate) fn new() -> Self {
        let screen = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a new terminal");
        grantpt(&screen).and_then(|()| unlockpt(&screen)).expect("our own terminal");
        let path = ptsname(&screen, Vec::new()).expect("a path");
        let program_side =
            rustix::fs::open(&*path, OFlags::RDWR | OFlags::NOCTTY, Mode::empty()).expect("the other side");
        let terminal = Self { screen: screen.into(), program_side };
        terminal.resize(90, 30);
        terminal
    }

    fn resize(&self, columns: u16, rows: u16) {
        let size = Winsize { ws_col: columns, ws_row: rows, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&self.screen, size).expect("our own terminal");
    }

    /// Starts `scope exec web` as the program in the foreground.
    fn start(&self, peer: &FakePeer) -> Child {
        let mut command = scope("exec", peer.state_dir());
        command.arg("web");
        self.spawn(command)
    }

    /// Starts a command as the program in the foreground.
    pub(crate) fn spawn(&self, mut command: Command) -> Child {
        let side = || Stdio::from(self.program_side.try_clone().expect("a free file descriptor"));
        command.stdin(side()).stdout(side()).stderr(side());
        let become_foreground = || {
            // The tests may run in the background of a script, where some signals are ignored.
            for signal in [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT] {
                // SAFETY: this is async-signal-safe, and only changes the new process.
                unsafe { libc::signal(signal, libc::SIG_DFL) };
            }
            setsid()?;
            Ok(ioctl_tiocsctty(std::io::stdin())?)
        };
        // SAFETY: all system calls are async-signal-safe, and the closure neither allocates memory nor takes locks.
        unsafe { command.pre_exec(become_foreground) };
        command.spawn().expect("cargo has built scope")
    }

    /// Reads what is on the screen until `text` appears.
    pub(crate) fn wait_for(&mut self, text: &str) -> String {
        let mut seen = Vec::new();
        while !String::from_utf8_lossy(&seen).contains(text) {
            let mut part = [0; 1024];
            let count = self.screen.read(&mut part).expect("the terminal is open");
            seen.extend_from_slice(&part[..count]);
        }
        String::from_utf8_lossy(&seen).into_owned()
    }

    /// Whether the terminal handles lines and echoes keys, as a shell expects.
    fn is_usual(&self) -> bool {
        let modes = tcgetattr(self.program_side.as_fd()).expect("an open terminal").local_modes;
        modes.contains(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG)
    }
}

/// A peer that prints `ready`. After the byte `q`, it ends the session with the result `at_end`. If `at_end` is `None`,
/// it closes the connection without a result. The receiver gets all messages of the client.
fn echoing_peer(at_end: Option<&'static str>) -> (FakePeer, Receiver<Vec<u8>>) {
    let (sender, messages) = mpsc::channel();
    let peer = peer(move |mut socket| {
        socket.send(message(1, b"ready")).expect("the client reads");
        while let Some(received) = receive(&mut socket) {
            let is_last = received == b"\0q";
            sender.send(received).expect("the test waits");
            if is_last {
                break;
            }
        }
        if let Some(result) = at_end {
            // The client may have been killed.
            let _ = socket.send(message(3, result.as_bytes()));
        }
    });
    (peer, messages)
}

#[test]
fn keys_and_sizes_of_the_terminal_reach_the_command() {
    let (peer, messages) = echoing_peer(Some(EXIT_3));
    let mut terminal = Terminal::new();
    let mut child = terminal.start(&peer);
    terminal.wait_for("ready");
    assert!(!terminal.is_usual(), "keys are not interpreted here");
    terminal.screen.write_all(b"\x03").expect("an open terminal");
    assert_eq!(messages.recv().expect("a message"), b"\0\x03", "Ctrl-C goes to the command");
    terminal.resize(100, 40);
    assert_eq!(messages.recv().expect("a message"), b"\x04{\"Height\":40,\"Width\":100}");
    terminal.screen.write_all(b"q").expect("an open terminal");
    assert_eq!(child.wait().expect("a child of this test").code(), Some(3));
    assert!(terminal.is_usual());
    assert!(peer.requests()[0].target.ends_with("/exec?tty=1&columns=90&rows=30"));
}

#[test]
fn the_terminal_is_restored_when_the_connection_is_lost() {
    let (peer, _messages) = echoing_peer(None);
    let mut terminal = Terminal::new();
    let mut child = terminal.start(&peer);
    terminal.wait_for("ready");
    terminal.screen.write_all(b"q").expect("an open terminal");
    terminal.wait_for("the connection to the host was lost");
    assert_eq!(child.wait().expect("a child of this test").code(), Some(125));
    assert!(terminal.is_usual());
}

#[test]
fn the_terminal_is_restored_when_a_signal_ends_the_command() {
    for signal in [Signal::TERM, Signal::HUP, Signal::INT, Signal::QUIT] {
        let (peer, _messages) = echoing_peer(None);
        let mut terminal = Terminal::new();
        let mut child = terminal.start(&peer);
        terminal.wait_for("ready");
        assert!(!terminal.is_usual());
        let pid = Pid::from_raw(i32::try_from(child.id()).expect("a pid")).expect("not zero");
        kill_process(pid, signal).expect("a child of this test");
        assert_eq!(child.wait().expect("a child of this test").code(), Some(128 + signal.as_raw()));
        assert!(terminal.is_usual(), "{signal:?}");
    }
}

#[test]
fn the_screen_is_restored_when_the_command_was_killed() {
    let (peer, _messages) = echoing_peer(Some(KILLED));
    let mut terminal = Terminal::new();
    let mut child = terminal.start(&peer);
    terminal.wait_for("ready");
    terminal.screen.write_all(b"q").expect("an open terminal");
    terminal.wait_for("\x1b[?25h"); // shows the cursor
    assert_eq!(child.wait().expect("a child of this test").code(), Some(137));
    assert!(terminal.is_usual());
}

#[test]
fn a_signal_that_was_ignored_at_the_start_does_not_end_the_command() {
    let (peer, _messages) = echoing_peer(Some(EXIT_3));
    let mut terminal = Terminal::new();
    let exec = scope("exec", peer.state_dir());
    // The shell ignores SIGHUP and starts the command, like `nohup`.
    let mut command = Command::new("/bin/sh");
    command.args(["-c", "trap '' HUP; exec \"$@\"", "sh"]).arg(exec.get_program()).args(exec.get_args()).arg("web");
    for (name, _) in exec.get_envs() {
        command.env_remove(name);
    }
    let mut child = terminal.spawn(command);
    terminal.wait_for("ready");
    let pid = Pid::from_raw(i32::try_from(child.id()).expect("a pid")).expect("not zero");
    kill_process(pid, Signal::HUP).expect("a child of this test");
    terminal.screen.write_all(b"q").expect("an open terminal");
    assert_eq!(child.wait().expect("a child of this test").code(), Some(3));
}
