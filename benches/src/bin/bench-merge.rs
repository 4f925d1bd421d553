//! Prints the tables of `make bench-merge`, or compares this build with another one.

use std::io::{BufRead as _, BufReader, IsTerminal as _, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use benches::throughput::report::ScenarioResult;
use benches::throughput::{Measurement, Receiver, Scenario, Workload, chart, configure_allocator, median_of, report};
use benches::{HOSTS, VIEW_KINDS};
use topology::{Cluster, View, ViewOptions};

const USAGE: &str = "usage: bench-merge                    print the tables
       bench-merge --json             print the results as JSON
       bench-merge --chart FILE       print the tables, and write a chart as SVG
       bench-merge --against PROGRAM  compare with the bench-merge of another build
       bench-merge --row NAME         measure one row for each line of input, and print plain numbers:
                                      bytes per host, then nanoseconds in total and of each stage";

/// Name of the row that renders all views from scratch.
const VIEWS: &str = "six views, 50 hosts";

/// A comparison measures each row for this long, but at least [`TURNS_MIN`] times with each build.
const COMPARE_FOR: Duration = Duration::from_secs(20);

const TURNS_MIN: usize = 5;

fn main() -> ExitCode {
    configure_allocator();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => print_tables(None),
        ["--chart", file] => print_tables(Some(Path::new(file))),
        ["--json"] => {
            let (results, views) = measure_all();
            println!("{:#}", report::json(&results, views));
            Ok(())
        }
        ["--against", program] => compare_with(Path::new(program)),
        ["--row", name] => serve_row(name),
        ["--help" | "-h"] => {
            println!("{USAGE}");
            Ok(())
        }
        _ => Err(format!("unknown arguments: {}\n{USAGE}", arguments.join(" "))),
    };
    result.inspect_err(|error| eprintln!("{error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Returns the results of all scenarios, and the time to render all views. The progress goes to standard error.
fn measure_all() -> (Vec<ScenarioResult>, Duration) {
    let measure = |(number, scenario): (usize, Scenario)| {
        eprint!("measuring {} of {}: {}", number + 1, Scenario::ALL.len(), scenario.name());
        let result = ScenarioResult::measure(scenario);
        // On a terminal, the results take the place of the progress.
        eprint!("{}", if std::io::stderr().is_terminal() { "\r\x1b[K" } else { "\n" });
        result
    };
    let results = Scenario::ALL.into_iter().enumerate().map(measure).collect();
    let cluster = cluster_of_views();
    (results, median_of(|| measure_views(&cluster)).time)
}

fn print_tables(chart_file: Option<&Path>) -> Result<(), String> {
    let (results, views) = measure_all();
    println!("{}\n\n{}\n\n{}\n", report::summary(&results), report::machine(), report::tables(&results));
    println!("Rendering {VIEWS}, from scratch takes {}.", report::time(views));
    println!("docs/design/benchmarks.md explains the rows.");
    let Some(file) = chart_file else { return Ok(()) };
    std::fs::write(file, chart::svg(&results)).map_err(|error| format!("cannot write {}: {error}", file.display()))
}

fn cluster_of_views() -> Cluster {
    Receiver::before(&Workload::of(Scenario::Burst { hosts: HOSTS })).cluster().clone()
}

/// Renders all views from scratch, and counts their nodes and edges.
fn measure_views(cluster: &Cluster) -> Measurement {
    let start = Instant::now();
    let views = VIEW_KINDS.map(|kind| View::of(cluster, kind, ViewOptions::defaults(kind)));
    assert!(views.iter().all(|view| view.stats().edges > 0), "each view has edges");
    Measurement { time: start.elapsed(), ..Measurement::default() }
}

fn serve_row(name: &str) -> Result<(), String> {
    let serve = |measure: &dyn Fn() -> Measurement| {
        for _ in std::io::stdin().lines().map_while(Result::ok) {
            let Measurement { time, stages, bytes_per_host, .. } = measure();
            let times = [time].into_iter().chain(stages.into_iter().flatten()).map(|time| time.as_nanos().to_string());
            println!("{} {}", bytes_per_host.unwrap_or(0), times.collect::<Vec<_>>().join(" "));
        }
        Ok(())
    };
    if name == VIEWS {
        let cluster = cluster_of_views();
        return serve(&|| measure_views(&cluster));
    }
    let scenario = Scenario::ALL.into_iter().find(|scenario| scenario.name() == name);
    let workload = Workload::of(scenario.ok_or_else(|| format!("the table has no row {name:?}"))?);
    serve(&|| Receiver::measure(&workload))
}

fn compare_with(old_program: &Path) -> Result<(), String> {
    let new_program = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
    let header = ["old", "new", "faster", "old memory", "new memory", "ratio"].map(str::to_owned);
    println!("{}\n\n{}", report::machine(), report::line("", header));
    let mut result = Ok(());
    for name in Scenario::ALL.map(Scenario::name).into_iter().chain([VIEWS.to_owned()]) {
        // An older build may lack a row. The other rows are still useful.
        let turn = median_turn(Build::start(old_program, &name)?, Build::start(&new_program, &name)?);
        let Ok((old, new)) = turn.map_err(|error| result = Err(format!("{name}: {error}"))) else { continue };
        let faster = format!("{:.2} ×", old.time.div_duration_f64(new.time));
        let memory = old
            .bytes_per_host
            .zip(new.bytes_per_host)
            .map(|(old, new)| [report::bytes(old), report::bytes(new), format!("{:.2} ×", new as f64 / old as f64)]);
        let cells = [report::time(old.time), report::time(new.time), faster].into_iter();
        println!("{}", report::line(&name, cells.chain(memory.into_iter().flatten())));
    }
    result
}

/// Measures both builds in turns, and returns the turn with the median ratio. The speed of a shared machine changes from second
/// to second, so only measurements that follow each other can be compared.
fn median_turn(mut old: Build, mut new: Build) -> Result<(Measurement, Measurement), String> {
    let mut turn = || Ok::<_, String>((old.measure()?, new.measure()?));
    turn()?; // The builds still create their input during the first turn.
    let start = Instant::now();
    let mut turns = Vec::new();
    while turns.len() < TURNS_MIN || start.elapsed() < COMPARE_FOR {
        turns.push(turn()?);
    }
    let ratio = |(old, new): &(Measurement, Measurement)| old.time.div_duration_f64(new.time);
    turns.sort_by(|a, b| ratio(a).total_cmp(&ratio(b)));
    Ok(turns[turns.len() / 2])
}

/// A running `bench-merge --row`.
struct Build {
    name: String,
    process: Child,
    results: BufReader<ChildStdout>,
}

impl Build {
    fn start(program: &Path, row: &str) -> Result<Build, String> {
        let name = program.display().to_string();
        let started = Command::new(program).args(["--row", row]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = started.map_err(|error| format!("cannot run {name}: {error}"))?;
        let results = BufReader::new(process.stdout.take().expect("the output is a pipe"));
        Ok(Build { name, process, results })
    }

    fn measure(&mut self) -> Result<Measurement, String> {
        let mut line = String::new();
        let requests = self.process.stdin.as_mut().expect("the input is a pipe");
        let responded = writeln!(requests).and_then(|()| self.results.read_line(&mut line));
        let mut numbers = line.split_whitespace().map_while(|number| number.parse::<u64>().ok());
        let (Ok(_), Some(bytes), Some(nanos)) = (responded, numbers.next(), numbers.next()) else {
            return Err(format!("{} has printed no result. Is it a bench-merge with the same rows?", self.name));
        };
        let bytes_per_host = (bytes > 0).then_some(bytes as usize);
        Ok(Measurement { time: Duration::from_nanos(nanos), bytes_per_host, ..Measurement::default() })
    }
}

impl Drop for Build {
    /// `wait` closes the input of the process, which ends it.
    fn drop(&mut self) {
        drop(self.process.wait());
    }
}
