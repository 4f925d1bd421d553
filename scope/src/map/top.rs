//! `scope top`: shows the busiest nodes of `scope ps` again and again.

use std::io::{self, IsTerminal as _};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use api::printable::shortened;

use super::ps;
use crate::args::{PsArgs, SortKey};
use crate::control::raw_terminal;
use crate::output::json::print_list;
use crate::output::stdout::{print_bytes, print_line, print_notice};

const INTERVAL: Duration = Duration::from_secs(2);

const CURSOR_TO_TOP: &str = "\x1b[H";
const CLEAR_LINE: &str = "\x1b[K";
const CLEAR_REST_OF_SCREEN: &str = "\x1b[J";

/// Runs until a signal ends it. Without a terminal, this prints the table once.
pub(crate) fn top(mut args: PsArgs) -> Result<()> {
    args.sort.get_or_insert(SortKey::Cpu);
    // This also reports a wrong search or a missing peer before the screen is cleared.
    let nodes = ps::find(&args)?;
    if args.json.is_set {
        return print_list("nodes", nodes);
    }
    if !io::stdout().is_terminal() {
        if nodes.is_empty() {
            print_notice("Nothing found. `scope top processes` shows all processes.");
        }
        return ps::usage_lines(&nodes).iter().try_for_each(print_line);
    }
    // Each table comes from a new process, because `LocalPeer::get` never frees a response.
    let mut once = Command::new("/proc/self/exe");
    once.args(std::env::args_os().skip(1));
    loop {
        let output = once.output().context("cannot run this program again")?;
        let [table, notes] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
        let rows = table.lines().skip(1).count();
        let title = format!("{rows} rows, updated every {} s. Press Ctrl-C to quit.", INTERVAL.as_secs());
        let lines = [title.as_str()].into_iter().chain(notes.lines()).chain(table.lines());
        let (width, height) = raw_terminal::size().unwrap_or((80, 24));
        let fitting = lines.take(usize::from(height) - 1).map(|line| shortened(line, width.into()));
        let screen: String = fitting.map(|line| format!("{CLEAR_LINE}{line}\n")).collect();
        print_bytes(format!("{CURSOR_TO_TOP}{screen}{CLEAR_REST_OF_SCREEN}").as_bytes())?;
        thread::sleep(INTERVAL);
    }
}
