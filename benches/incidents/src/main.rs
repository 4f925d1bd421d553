//! Replays recorded outages of real applications in virtual time, and checks each diagnosis. See `README.md`.

mod archive;
mod day;
mod distraction;
mod expectation;
mod fuzz;
mod marks;
mod recording;
mod replay;
mod score;
#[cfg(test)]
mod sentences;
mod traffic;
mod variant;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, bail, ensure};
use topology::Timestamp;

use recording::{Recording, Times};

const USAGE: &str = "usage: incidents [NAME]        replays the recordings whose names contain NAME
       incidents show NAME     prints how their diagnoses develop
       incidents day [NAME]    lets their outages, or some selected ones, go on for a day
       incidents verdicts      prints only the verdict of each recording, without variants
       incidents fuzz CASES [NAME]   changes their facts at random, CASES times each, and looks for panics
       incidents cut BEGIN SCORED BROKEN MENDED END OUTPUT ROUNDS...   makes a recording from the files of --record-diagnosis; times are in ms";

fn main() -> Result<ExitCode> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["cut", begin, scored, broken, mended, end, output, ref inputs @ ..] => {
            let time = |text: &str| text.parse().map(Timestamp);
            let times = Times { scored: time(scored)?, broken: time(broken)?, mended: time(mended)? };
            let inputs: Vec<PathBuf> = inputs.iter().map(PathBuf::from).collect();
            Recording::cut(&inputs, time(begin)?..time(end)?, times)?.write(Path::new(output))?;
        }
        ["verdicts"] => score::print_verdicts()?,
        ["day"] => return day::print(None),
        ["day", name] => return day::print(Some(name)),
        ["show", name] => score::print_stories(name)?,
        ["fuzz", cases, ref name @ ..] => {
            let panics = fuzz::run(&name.concat(), cases.parse()?)?;
            ensure!(panics.is_empty(), "{} cases have panicked: {}", panics.len(), panics.join("; "));
        }
        [] => return score::print(""),
        [name] if !name.starts_with('-') => return score::print(name),
        _ => bail!("{USAGE}"),
    }
    Ok(ExitCode::SUCCESS)
}
