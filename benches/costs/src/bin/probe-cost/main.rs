//! Measures single features of a peer. `scripts/probe-cost.sh` runs this program and explains its arguments.

mod controls;
mod logs;
mod requests;
mod sites;

use std::process::ExitCode;
use std::time::Duration;

use costs::setting;

fn main() -> ExitCode {
    let duration = |default| Duration::from_secs(setting("DURATION", default));
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match arguments.join(" ").as_str() {
        "controls" => controls::measure(setting("KEYS", 500), setting("LOG_MB", 200)),
        "logs" => logs::measure(duration(180)),
        "requests" => requests::measure(duration(10), setting("PAIRS", 10) as usize),
        "sites" => sites::measure(duration(120)),
        _ => {
            eprintln!("usage: scripts/probe-cost.sh controls|logs|requests|sites");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
