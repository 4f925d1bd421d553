//! Tests of code that uses the pids of its host. Such code must run in a process of the host, and not in the test's own process.

use std::env;

use super::host::Host;
use super::lab::Lab;
use crate::command::output;

/// Environment variable that is set in the process on the host.
const IS_ON_HOST: &str = "SCOPE_TEST_IS_ON_HOST";

/// Runs an `async` block on a new host, where `prepare` has started a container runtime. To do this, it starts the test program
/// again on that host, and runs only the calling test.
#[macro_export]
macro_rules! on_host {
    ($prepare:expr, $test:expr) => {{
        fn here() {}
        $crate::hosts::on_host::run(&here, $prepare, $test)
    }};
}

/// Like [`on_host`], with a Docker daemon.
#[macro_export]
macro_rules! on_docker_host {
    ($test:expr) => {
        $crate::on_host!($crate::runtimes::dockerd::Dockerd::start, $test)
    };
}

/// See [`on_host`]. `here` is a function inside the test.
#[track_caller]
pub fn run<F, D>(here: &F, prepare: impl FnOnce(&Host) -> D, test: impl Future<Output = ()>) {
    if env::var_os(IS_ON_HOST).is_some() {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        return runtime.expect("the kernel can create threads").block_on(test);
    }
    let path = std::any::type_name_of_val(here);
    let name = path.split_once("::").and_then(|(_, path)| path.rsplit_once("::")).map_or(path, |(test, _)| test);
    let lab = Lab::named(name);
    let host = lab.host("alpha");
    let _runtime = prepare(&host);
    let program = env::current_exe().expect("/proc is mounted");
    let mut command = host.namespaces().command(&program.to_string_lossy());
    let output = output(command.args(["--exact", name, "--nocapture"]).env(IS_ON_HOST, "1"));
    let [printed, errors] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    assert!(output.status.success() && printed.contains("1 passed"), "on the host:\n{printed}{errors}");
}
