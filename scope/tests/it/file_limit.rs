//! Tests a peer that may open only few files.

use std::io::{BufRead as _, BufReader};
use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;

use crate::command::{run, said, scope};

#[test]
fn connections_are_refused_before_they_use_up_the_files() {
    let state_dir = tempfile::tempdir().expect("a directory");
    let mut launch = Command::new("prlimit");
    launch.args(["--nofile=128:128", env!("CARGO_BIN_EXE_scope"), "launch", "--detach", "--demo=1"]);
    let launch = run(launch.args(["--http-addr=127.0.0.1:0", "--state-dir"]).arg(state_dir.path()));
    let printed = String::from_utf8_lossy(&launch.stdout);
    let port = printed.split([':', '/']).find_map(|part| part.parse::<u16>().ok());
    let port = port.unwrap_or_else(|| panic!("no address in {printed}{}", said(&launch)));

    let idle: Vec<_> =
        (0..128).map(|_| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).expect("the peer listens")).collect();
    let response = BufReader::new(&idle[127]).lines().map_while(Result::ok).next();
    let stop = run(&mut scope("stop", state_dir.path()));
    assert_eq!(response.as_deref(), Some("HTTP/1.1 503 Service Unavailable"));
    assert_eq!(stop.status.code(), Some(0), "{}", said(&stop));
}
