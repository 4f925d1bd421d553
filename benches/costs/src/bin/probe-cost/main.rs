//! Measures single features of a peer. `scripts/probe-cost.sh` runs this program and explains its arguments.

mod controls;
mod logs;
mod requests;
mod saturated;
mod sites;
mod under_load;

use std::process::ExitCode;
use std::time::Duration;

use costs::setting;

fn main() -> ExitCode {
    let duration = |default| Duration::from_secs(setting("DURATION", default));
    let arguments = Vec::from_iter(std::env::args().skip(1));
    match arguments.join(" ").as_str() {
        "controls" => controls::measure(setting("KEYS", 500), setting("LOG_MB", 200)),
        "logs" => logs::measure(duration(180)),
        "requests" => requests::measure(duration(2), setting("ROUNDS", 5), setting("ROWS", u64::MAX) as usize),
        "sites" => sites::measure(duration(120)),
        "under-load" => under_load::measure(),
        _ => {
            eprintln!("usage: scripts/probe-cost.sh controls|logs|requests|sites|under-load");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
