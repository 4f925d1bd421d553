//! Tests of what people can do with containers of Kubernetes, with a real containerd and without the web server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::Path;
use std::time::Duration;

use host_controls::{
    ContainerChange, ContainerPhase, ControlError, HostControls as _, LogOptions, Terminal, TerminalRequest,
    TerminalSize, TerminalTarget,
};
use node::control::Controls;
use node::probe::RuntimeContainers;
use node::probe::cri::messages::ListContainersRequest;
use node::probe::cri::{Config, RuntimeClient, RuntimeRequest};
use node::probe::docker::ShownVariables;
use node::state_dir::StateDir;
use prost::Message;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use testkit::hosts::host::Host;
use testkit::on_host;
use testkit::runtimes::containerd::Containerd;
use testkit::wait::WAIT_MAX;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::controls::{
    STUBBORN, Tty, check_exec_options, exec, read_all, read_until, running, state_dir, wait_until, wait_until_ended,
};

/// Asks containerd whether it knows a command in a container. Without `exec_id`, the request is about the main process.
#[derive(Clone, PartialEq, Message)]
struct GetProcessRequest {
    #[prost(string, tag = "1")]
    container_id: String,
    #[prost(string, tag = "2")]
    exec_id: String,
}

#[derive(Clone, PartialEq, Message)]
struct Empty {}

impl RuntimeRequest for GetProcessRequest {
    const METHOD: &'static str = "/containerd.services.tasks.v1.Tasks/Get";
    type Response = Empty;
}

/// Returns a function that starts containerd, and a pod whose container `main` runs this command.
fn pod(command: &'static [&'static str]) -> impl FnOnce(&Host) -> Containerd {
    move |host| {
        let containerd = Containerd::start(host);
        containerd.run_pod("pod", &[("main", command)]);
        containerd
    }
}

/// Controls of the host on which the test runs, and the ID of its container.
async fn controls() -> (Controls, String) {
    controls_with(&state_dir()).await
}

async fn controls_with(state_dir: &Path) -> (Controls, String) {
    let runtimes = Config::all(ShownVariables::Masked);
    let socket = Path::new("/run/containerd/containerd.sock");
    let client = RuntimeClient::connect(socket, WAIT_MAX).await.unwrap();
    let id = client.call(&ListContainersRequest {}).await.unwrap().containers.remove(0).id;
    // Without a probe, the controls ask each runtime whether it has the container.
    let (_, runtime_containers) = watch::channel(RuntimeContainers::default());
    let state_dir = StateDir::create(state_dir).unwrap();
    (Controls::new("/proc".into(), None, runtimes, runtime_containers, state_dir, &[]), id)
}

#[test]
fn a_container_of_a_pod_that_reaches_the_state_directory_controls_the_host() {
    on_host!(pod(&["sleep", "100000"]), async {
        // The pod's `/etc/hosts` is a file in the data directory of containerd.
        for (state_dir, reaches) in [(state_dir(), false), ("/run/containerd-data".into(), true)] {
            let (controls, id) = controls_with(&state_dir).await;
            let state = controls.container(&id).await.unwrap();
            assert_eq!(state.controls_host.is_some(), reaches, "{state:?}");
        }
    });
}

#[test]
fn a_shell_in_a_container_of_a_pod_has_a_terminal() {
    on_host!(pod(&["sleep", "100000"]), async {
        let (controls, id) = controls().await;
        let Terminal { mut input, mut output, mut session } = exec(&controls, &id, &[], Tty::On).await.unwrap();
        input.write_all(b"until busybox stty size | busybox grep '17 91'; do :; done\n").await.unwrap();
        read_until(&mut output, "\n17 91").await;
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
fn a_command_in_a_pod_has_separate_outputs_and_an_end_of_its_input() {
    on_host!(pod(&["sleep", "100000"]), async {
        let (controls, id) = controls().await;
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

        let refused = exec(&controls, &id, &["missing"], Tty::Off).await.map(drop);
        assert!(matches!(&refused, Err(ControlError::Failed(reason)) if reason.contains("missing")), "{refused:?}");
    });
}

#[test]
fn no_process_in_a_pod_survives_the_end_of_its_terminal() {
    on_host!(pod(&["sleep", "100000"]), async {
        let (controls, id) = controls().await;
        for tty in [Tty::On, Tty::Off] {
            let mut terminal = exec(&controls, &id, &["sh", "-c", STUBBORN], tty).await.unwrap();
            read_until(&mut terminal.output, "started").await;
            wait_until("both processes", async || running() == 2).await;
            drop(terminal);
            wait_until_ended("after the terminal was dropped").await;
        }
        // A request can be cancelled at any moment while containerd starts the command.
        let state_dir = state_dir();
        let (impatient, _) = controls_with(&state_dir).await;
        for milliseconds in (0..200).step_by(20) {
            let command = ["sh", "-c", STUBBORN];
            let _ = timeout(Duration::from_millis(milliseconds), exec(&impatient, &id, &command, Tty::On)).await;
        }
        timeout(WAIT_MAX, impatient.end_sessions()).await.unwrap();
        // A slow containerd may start the last command only now. The next run of the peer ends it.
        let _peer = controls_with(&state_dir).await;
        wait_until_ended("after the requests were cancelled").await;
    });
}

#[test]
fn containerd_forgets_a_command_that_it_never_started() {
    on_host!(pod(&["sleep", "100000"]), async {
        let state_dir = state_dir();
        let (controls, id) = controls_with(&state_dir).await;
        // The shim is the program of containerd that starts commands in the container.
        let shim = parent_of("sleep\x00100000\0");
        kill_process(shim, Signal::STOP).unwrap();
        let refused = exec(&controls, &id, &["true"], Tty::Off).await.map(drop);
        assert!(matches!(refused, Err(ControlError::Unavailable(_))), "{refused:?}");
        let sessions: Value = serde_json::from_slice(&fs::read(state_dir.join("terminals.json")).unwrap()).unwrap();
        let mark = sessions["sessions"].as_object().unwrap().keys().next().unwrap();
        kill_process(shim, Signal::CONT).unwrap();

        let client = RuntimeClient::connect(Path::new("/run/containerd/containerd.sock"), WAIT_MAX).await.unwrap();
        let request = GetProcessRequest { container_id: id, exec_id: format!("scope-{mark}") };
        let is_known = async || match client.call(&request).await {
            Ok(Empty {}) => true,
            Err(error) => !error.is_not_found(),
        };
        wait_until("the late command", &is_known).await;
        wait_until("no command", async || !is_known().await).await;
    });
}

/// The parent of the process with this command line.
fn parent_of(command: &str) -> Pid {
    let processes = fs::read_dir("/proc").unwrap().flatten().map(|process| process.path());
    let is_wanted = |path: &Path| fs::read(path.join("cmdline")).is_ok_and(|found| found == command.as_bytes());
    let process = processes.into_iter().find(|path| is_wanted(path)).unwrap();
    let status = fs::read_to_string(process.join("status")).unwrap();
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap();
    Pid::from_raw(parent.trim().parse().unwrap()).unwrap()
}

#[test]
fn a_container_of_a_pod_has_logs_and_can_be_stopped() {
    on_host!(pod(&["sh", "-c", "trap exit TERM; echo one; echo two >&2; sleep 100000 & wait"]), async {
        let (controls, id) = controls().await;
        let follow = LogOptions { follow: true, ..LogOptions::default() };
        let mut logs = controls.logs(&id, follow).await.unwrap();
        read_until(&mut logs, "two").await;
        assert_eq!(controls.container(&id).await.unwrap().phase, ContainerPhase::Running);
        let inspected = controls.inspect(&id).await.unwrap();
        assert_eq!(inspected["runtimeSpec"]["process"]["args"][0], "sh", "{inspected}");
        assert_eq!(controls.environment(&id).await.unwrap().variables["PATH"], "/bin");

        controls.change(&id, ContainerChange::Stop).await.unwrap();
        assert_eq!(controls.container(&id).await.unwrap().phase, ContainerPhase::Exited);
        read_all(logs).await;
        let (printed, errors) = read_all(controls.logs(&id, LogOptions::default()).await.unwrap()).await;
        assert_eq!((printed.as_str(), errors.as_str()), ("one\n", "two\n"));

        let size = TerminalSize { columns: 80, rows: 24 };
        let attach = TerminalRequest { target: TerminalTarget::Attach(id.clone()), tty: true, size };
        controls.change(&id, ContainerChange::Stop).await.unwrap();
        let refusals = [
            controls.change(&id, ContainerChange::Restart).await,
            controls.terminal(attach, Ok(())).await.map(drop),
            exec(&controls, &id, &[], Tty::On).await.map(drop),
        ];
        for refused in refusals {
            assert!(matches!(refused, Err(ControlError::NotPossible(_))), "{refused:?}");
        }
    });
}
