//! Tests of what people can do with containers, with a real Docker daemon and without the web server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use futures_util::StreamExt as _;
use host_controls::{
    ContainerChange, ContainerPhase, ControlError, ExecOptions, HostControls as _, LogOptions, OutputChannel,
    OutputStream, Signal, Terminal, TerminalRequest, TerminalSize, TerminalTarget,
};
use node::control::Controls;
use node::probe::RuntimeContainers;
use node::state_dir::StateDir;
use testkit::command::output;
use testkit::on_docker_host;
use testkit::runtimes::image::IMAGE;
use testkit::wait::WAIT_MAX;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// A command that ends neither by itself nor because its terminal is closed. [`running`] counts its processes.
pub(crate) const STUBBORN: &str = "trap '' HUP; sleep 4711 & echo started; sleep 4711";

const SIZE: TerminalSize = TerminalSize { columns: 91, rows: 17 };

#[test]
fn a_shell_in_a_container_has_a_terminal() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("shell", &[], &["sleep", "100000"]);
        let Terminal { mut input, mut output, mut session } = exec(&controls, &id, &[], Tty::On).await.unwrap();
        // The output of a terminal has no frames. A client that expects frames would take these bytes for the header of
        // a frame of 4 GiB, and wait for the rest.
        let binary = "busybox printf '\\001\\0\\0\\0\\377\\377\\377\\377'";
        // Old versions of Docker set the size only after the start.
        let command = format!("{binary}; until [ \"$(busybox stty size)\" ]; do :; done; busybox stty size\n");
        input.write_all(command.as_bytes()).await.unwrap();
        read_until(&mut output, "17 91").await;
        session.resize(TerminalSize { columns: 40, rows: 9 }).await.unwrap();
        input.write_all(b"busybox stty size; echo \"<$TERM>\"\n").await.unwrap();
        let text = read_until(&mut output, "<xterm-256color>").await;
        assert!(text.contains("9 40"), "{text:?}");
        input.write_all(b"exit 3\n").await.unwrap();
        assert_eq!(timeout(WAIT_MAX, session.exit_code()).await.unwrap(), Ok(Some(3)));
        read_all(output).await;
    });
}

#[test]
fn a_command_without_a_terminal_has_separate_outputs_and_an_end_of_its_input() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("shell", &[], &["sleep", "100000"]);
        let command = ["sh", "-c", "cat; echo problem >&2; exit 4"];
        let Terminal { mut input, output, mut session } = exec(&controls, &id, &command, Tty::Off).await.unwrap();
        let text = "a line\n".repeat(30_000);
        let write = async {
            input.write_all(text.as_bytes()).await.unwrap();
            input.shutdown().await.unwrap();
        };
        let ((), (printed, errors)) = tokio::join!(write, read_all(output));
        assert!(printed == text, "{} bytes instead of {}", printed.len(), text.len());
        assert_eq!(errors, "problem\n");
        assert_eq!(timeout(WAIT_MAX, session.exit_code()).await.unwrap(), Ok(Some(4)));
        check_exec_options(&controls, &id).await;

        let Terminal { output, mut session, .. } = exec(&controls, &id, &["missing"], Tty::Off).await.unwrap();
        let (printed, _) = read_all(output).await;
        assert!(printed.contains("missing"), "{printed:?}");
        assert!(matches!(timeout(WAIT_MAX, session.exit_code()).await.unwrap(), Ok(Some(126 | 127))));
    });
}

#[test]
fn no_process_of_a_terminal_survives_the_end_of_its_stream() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("shell", &[], &["sleep", "100000"]);
        let start = async |tty| {
            let mut terminal = exec(&controls, &id, &["sh", "-c", STUBBORN], tty).await.unwrap();
            read_until(&mut terminal.output, "started").await;
            wait_until("both processes", async || running() == 2).await;
            terminal
        };
        for tty in [Tty::On, Tty::Off] {
            drop(start(tty).await);
            wait_until_ended("after the terminal was dropped").await;

            let terminal = start(tty).await;
            drop(terminal.output);
            wait_until_ended("after nobody read the output").await;
        }

        // A request can be cancelled at any moment while Docker starts the command.
        let state_dir = state_dir();
        let impatient = controls_with(&state_dir);
        for milliseconds in (0..200).step_by(20) {
            let command = ["sh", "-c", STUBBORN];
            let _ = timeout(Duration::from_millis(milliseconds), exec(&impatient, &id, &command, Tty::On)).await;
        }
        timeout(WAIT_MAX, impatient.end_sessions()).await.unwrap();
        // A slow Docker may start the last command only now. The next run of the peer ends it.
        let _peer = controls_with(&state_dir);
        wait_until_ended("after the requests were cancelled").await;

        let Terminal { output, .. } = start(Tty::On).await;
        let docker = fs::read_to_string("/run/docker.pid").unwrap();
        run("kill", &["-KILL", docker.trim()]);
        read_all(output).await;
        wait_until_ended("after Docker was killed").await;
    });
}

/// Runs `work` in its own runtime. The tasks that it leaves behind end like those of a killed peer, without doing anything else.
fn as_peer<T: Send>(work: impl AsyncFnOnce() -> T + Send) -> T {
    let peer = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work());
    std::thread::scope(|threads| threads.spawn(peer).join().unwrap())
}

#[test]
fn commands_of_a_killed_peer_end_when_it_starts_again() {
    on_docker_host!(async {
        let id = start("shell", &[], &["sleep", "100000"]);
        let state_dir = state_dir();
        as_peer(async || {
            let command = ["sh", "-c", STUBBORN];
            let mut terminal = exec(&controls_with(&state_dir), &id, &command, Tty::On).await.unwrap();
            read_until(&mut terminal.output, "started").await;
            wait_until("both processes", async || running() == 2).await;
        });
        assert_eq!(running(), 2, "nobody has ended the command yet");
        let _peer = controls_with(&state_dir);
        wait_until_ended("after the peer has started again").await;
    });
}

#[test]
fn a_stuck_docker_delays_the_end_of_a_peer_by_less_than_two_seconds_and_no_command_survives() {
    on_docker_host!(async {
        let id = start("shell", &[], &["sleep", "100000"]);
        let docker = fs::read_to_string("/run/docker.pid").unwrap();
        for milliseconds in [10, 40, 80] {
            let state_dir = state_dir();
            let stopped = as_peer(async || {
                let controls = controls_with(&state_dir);
                let command = ["sh", "-c", STUBBORN];
                let _terminal =
                    timeout(Duration::from_millis(milliseconds), exec(&controls, &id, &command, Tty::On)).await;
                run("kill", &["-STOP", docker.trim()]);
                // In virtual time, only the peer's own waits count, and not the speed of this machine.
                tokio::time::pause();
                timeout(Duration::from_secs(2), controls.end_sessions()).await
            });
            run("kill", &["-CONT", docker.trim()]);
            stopped.unwrap_or_else(|_| panic!("the peer does not stop after {milliseconds} ms"));

            // Docker may start the command only now.
            let _peer = controls_with(&state_dir);
            wait_until("the end of all sessions", async || {
                let sessions = fs::read_to_string(state_dir.join("terminals.json"));
                sessions.map_or(true, |sessions| sessions.ends_with(r#""sessions":{}}"#))
            })
            .await;
            assert_eq!(running(), 0, "after {milliseconds} ms");
        }
    });
}

#[test]
fn all_terminals_end_when_the_peer_stops() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("shell", &[], &["sleep", "100000"]);
        let mut terminals = Vec::new();
        let refused = loop {
            match exec(&controls, &id, &["sh", "-c", STUBBORN], Tty::On).await {
                Ok(terminal) => terminals.push(terminal),
                Err(error) => break error,
            }
        };
        assert!(matches!(refused, ControlError::Unavailable(_)), "{refused}");
        assert_eq!(terminals.len(), 16);
        for terminal in &mut terminals {
            read_until(&mut terminal.output, "started").await;
        }
        timeout(WAIT_MAX, controls.end_sessions()).await.unwrap();
        assert_eq!(running(), 0);
        let refused = exec(&controls, &id, &[], Tty::On).await.map(drop);
        assert!(matches!(refused, Err(ControlError::Unavailable(_))), "{refused:?}");
    });
}

#[test]
fn the_main_process_of_a_container_can_be_used_like_a_terminal() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("main", &["--interactive", "--tty"], &["sh"]);
        let attach = || controls.terminal(request(TerminalTarget::Attach(id.clone()), Tty::On), Ok(()));
        let Terminal { mut input, mut output, session } = attach().await.unwrap();
        input.write_all(b"echo $((40 + 2)); busybox stty size\n").await.unwrap();
        let text = read_until(&mut output, "17 91").await;
        assert!(text.contains("42"), "{text:?}");
        drop((input, output, session));
        assert_eq!(controls.container(&id).await.unwrap().phase, ContainerPhase::Running);

        let Terminal { mut input, output, mut session } = attach().await.unwrap();
        input.write_all(b"exit 5\n").await.unwrap();
        read_all(output).await;
        assert_eq!(timeout(WAIT_MAX, session.exit_code()).await.unwrap(), Ok(Some(5)));
        let refused = attach().await.map(drop);
        assert!(matches!(refused, Err(ControlError::NotPossible(_))), "{refused:?}");
    });
}

#[test]
fn followed_logs_are_complete_across_rotations_and_restarts() {
    on_docker_host!(async {
        for tty in [Tty::Off, Tty::On] {
            let options =
                ["--interactive", "--stop-timeout=1", "--log-opt=max-size=20k", "--log-opt=max-file=3", "--tty"];
            let options = if tty == Tty::On { &options[..] } else { &options[..4] };
            // Without echo, the terminal prints each line once.
            let id = start(&format!("log-{tty:?}"), options, &["sh", "-c", "busybox stty -echo; echo ready; cat"]);
            let controls = host_controls();
            let follow = LogOptions { follow: true, ..LogOptions::default() };
            let mut logs = controls.logs(&id, follow).await.unwrap();
            let mut number = 0;
            for _run in 0..2 {
                read_until(&mut logs, "ready").await;
                let target = TerminalTarget::Attach(id.clone());
                let Terminal { mut input, output, session } =
                    controls.terminal(request(target, tty), Ok(())).await.unwrap();
                let attached = tokio::spawn(read_all(output));
                // Both runs write 400 KB in total. Docker begins a new log file after each 20 KB.
                for _ in 0..40 {
                    let lines: Vec<String> = (number..number + 50).map(|line| format!("{line:0100}")).collect();
                    number += 50;
                    input.write_all((lines.join("\n") + "\n").as_bytes()).await.unwrap();
                    let text = read_until(&mut logs, &lines[49]).await;
                    let got: Vec<&str> = text.lines().filter(|line| line.starts_with('0')).collect();
                    assert!(got == lines, "lines {}: {text}", number - 50);
                }
                drop((input, session));
                controls.change(&id, ContainerChange::Restart).await.unwrap();
                attached.await.unwrap();
            }
            controls.change(&id, ContainerChange::Remove).await.unwrap();
            read_all(logs).await;
        }
    });
}

#[test]
fn logs_have_channels_times_and_a_length() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("log", &[], &["sh", "-c", "echo one; echo two; sleep 1; echo three >&2"]);
        run("docker", &["wait", "log"]);
        let read = async |options| read_all(controls.logs(&id, options).await.unwrap()).await;
        let all = LogOptions::default();
        assert_eq!(read(all).await, ("one\ntwo\n".to_owned(), "three\n".to_owned()));
        assert_eq!(read(LogOptions { tail: Some(2), ..all }).await, ("two\n".to_owned(), "three\n".to_owned()));
        let (printed, _) = read(LogOptions { timestamps: true, ..all }).await;
        let times: Vec<jiff::Timestamp> =
            printed.lines().map(|line| line.split_once(' ').unwrap().0.parse().unwrap()).collect();
        assert_eq!(times.len(), 2);
        let since = times[1].as_second() + 1;
        assert_eq!(read(LogOptions { since, ..all }).await, (String::new(), "three\n".to_owned()));

        let id = start("silent", &["--log-driver=none"], &["sleep", "100000"]);
        let refused = controls.logs(&id, all).await.map(drop).unwrap_err();
        assert!(matches!(&refused, ControlError::NotPossible(reason) if reason.ends_with("none")), "{refused}");
    });
}

#[test]
fn each_change_of_a_container_has_its_effect() {
    on_docker_host!(async {
        let controls = host_controls();
        let id = start("job", &["--env=DB_PASSWORD=x7y", "--stop-timeout=1"], &["sleep", "100000"]);
        let state = controls.container(&id).await.unwrap();
        assert_eq!((state.id.as_str(), state.name.as_str(), state.tty), (id.as_str(), "job", false));
        let inspected = controls.inspect(&id).await.unwrap().to_string();
        assert!(inspected.contains("DB_PASSWORD=***") && !inspected.contains("x7y"), "{inspected}");

        use ContainerChange::{Kill, Pause, Remove, Restart, Start, Stop, Unpause};
        use ContainerPhase::{Exited, Paused, Running};
        let steps = [
            (Pause, Paused),
            (Unpause, Running),
            (Restart, Running),
            (Stop, Exited),
            (Stop, Exited),
            (Start, Running),
            (Start, Running),
            (Kill(Signal(9)), Exited),
        ];
        for (change, phase) in steps {
            controls.change(&id, change).await.unwrap();
            wait_until(&format!("{phase:?} after {change:?}"), async || {
                controls.container(&id).await.unwrap().phase == phase
            })
            .await;
        }
        for impossible in [Pause, Kill(Signal(9))] {
            let refused = controls.change(&id, impossible).await;
            assert!(matches!(refused, Err(ControlError::NotPossible(_))), "{impossible:?}: {refused:?}");
        }
        controls.change(&id, Remove).await.unwrap();
        for id in [id.as_str(), "../../images"] {
            let missing = controls.container(id).await;
            assert!(matches!(missing, Err(ControlError::NotFound(_))), "{missing:?}");
        }
    });
}

#[test]
fn attaching_and_signals_need_access_to_the_host_if_the_container_reaches_the_state_directory() {
    on_docker_host!(async {
        let state_dir = state_dir();
        let controls = controls_with(&state_dir);
        let no_access = || Err("no access".to_owned());
        for (name, source, reaches) in [("data", Path::new("/run/data"), false), ("backup", &state_dir, true)] {
            let id = start(name, &["--interactive", &format!("--volume={}:/a:ro", source.display())], &["cat"]);
            let pid = run("docker", &["inspect", "--format={{.State.Pid}}", name]).parse().unwrap();
            let process = controls.process(pid).await.unwrap();
            assert_eq!(process.controls_host.is_some(), reaches, "{process:?}");
            assert_eq!(controls.container(&id).await.unwrap().controls_host, process.controls_host);
            let attached = controls.terminal(request(TerminalTarget::Attach(id), Tty::Off), no_access()).await;
            assert_eq!(attached.is_err(), reaches);
            assert_eq!(controls.signal(process.id, Signal(18), no_access()).await.is_err(), reaches);
            controls.signal(process.id, Signal(18), Ok(())).await.unwrap();
        }
    });
}

/// Controls of the host on which the test runs.
fn host_controls() -> Controls {
    controls_with(&state_dir())
}

fn controls_with(state_dir: &Path) -> Controls {
    let docker = node::probe::docker::Config::new(Some("unix:///run/docker.sock")).unwrap();
    // Without a probe, the controls ask each daemon whether it has the container.
    let (_, runtime_containers) = watch::channel(RuntimeContainers::default());
    Controls::new(
        "/proc".into(),
        Some(docker),
        Vec::new(),
        runtime_containers,
        StateDir::create(state_dir).unwrap(),
        &[],
    )
}

/// A new state directory. It is removed together with the host.
pub(crate) fn state_dir() -> PathBuf {
    tempfile::tempdir_in("/run").unwrap().keep()
}

/// Starts a container and returns its ID.
fn start(name: &str, options: &[&str], command: &[&str]) -> String {
    run("docker", &[&["run", "--detach", "--name", name], options, &[IMAGE], command].concat())
}

/// Runs a program and returns its standard output, trimmed.
fn run(program: &str, arguments: &[&str]) -> String {
    let output = output(Command::new(program).args(arguments));
    assert!(output.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Whether a command gets a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tty {
    On,
    Off,
}

pub(crate) async fn exec(controls: &Controls, id: &str, command: &[&str], tty: Tty) -> Result<Terminal, ControlError> {
    let command = command.iter().map(|argument| (*argument).to_owned()).collect();
    controls
        .terminal(
            request(TerminalTarget::Exec { container: id.to_owned(), command, options: ExecOptions::default() }, tty),
            Ok(()),
        )
        .await
}

/// Checks that a command gets the user, the directory and the variables that the request names.
pub(crate) async fn check_exec_options(controls: &Controls, id: &str) {
    let variables = [("PATH", "/x:/bin"), ("NEW", "a=b")].map(|(name, value)| (name.into(), value.into())).into();
    let options = ExecOptions { user: Some("12:34".into()), workdir: Some("/proc".into()), variables };
    let command =
        ["/bin/sh", "-c", "echo $(busybox id -u):$(busybox id -g) $(pwd) $PATH $NEW"].map(String::from).into();
    let target = TerminalTarget::Exec { container: id.to_owned(), command, options };
    let terminal = controls.terminal(request(target, Tty::Off), Ok(())).await.unwrap();
    assert_eq!(read_all(terminal.output).await, ("12:34 /proc /x:/bin a=b\n".to_owned(), String::new()));
}

fn request(target: TerminalTarget, tty: Tty) -> TerminalRequest {
    TerminalRequest { target, tty: tty == Tty::On, size: SIZE }
}

/// Reads output until it contains `wanted`.
pub(crate) async fn read_until(output: &mut OutputStream, wanted: &str) -> String {
    let mut text = String::new();
    while !text.contains(wanted) {
        let piece = timeout(WAIT_MAX, output.next()).await;
        let piece = piece.unwrap_or_else(|_| panic!("no {wanted:?} in {text:?}"));
        let piece = piece.unwrap_or_else(|| panic!("the output ended without {wanted:?}: {text:?}")).unwrap();
        text.push_str(&String::from_utf8_lossy(&piece.bytes));
    }
    text
}

/// Reads output to its end. Returns standard output and standard error.
pub(crate) async fn read_all(mut output: OutputStream) -> (String, String) {
    let mut printed = String::new();
    let mut errors = String::new();
    // An error also ends the output.
    while let Some(Ok(piece)) = timeout(WAIT_MAX, output.next()).await.expect("the output ends") {
        let text = if piece.channel == OutputChannel::Stdout { &mut printed } else { &mut errors };
        text.push_str(&String::from_utf8_lossy(&piece.bytes));
    }
    (printed, errors)
}

/// Number of running processes that [`STUBBORN`] has started.
pub(crate) fn running() -> usize {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let commands = processes.filter_map(|process| fs::read(process.path().join("cmdline")).ok());
    commands.filter(|command| command == b"sleep\x004711\0").count()
}

pub(crate) async fn wait_until_ended(what: &str) {
    wait_until(what, async || running() == 0).await;
}

pub(crate) async fn wait_until(what: &str, condition: impl AsyncFn() -> bool) {
    let wait = async {
        while !condition().await {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_MAX, wait).await.unwrap_or_else(|_| panic!("{what}: not within {WAIT_MAX:?}"));
}
