//! The lines of `scope status` about the two files of the history.

use api::past::{FileState, Overview};
use topology::model::units::whole_size;

use super::printable_text;

/// Each file with its name. `None` if the peer does not write it.
fn files(history: &Overview) -> [(&'static str, Option<FileState>); 2] {
    let Overview { bytes, bytes_max, change_store, recording } = history.clone();
    let map = recording.map(|recording| FileState {
        known_since: recording.from,
        bytes,
        bytes_max,
        problem: recording.problem,
    });
    [("map", map), ("changes", change_store)]
}

pub(super) fn lines(history: &Overview) -> Vec<String> {
    files(history).map(|(name, file)| format!("past   {name:<11} {}", file.map_or("off".to_owned(), state))).into()
}

/// The problems of both files.
pub(crate) fn problems(history: &Overview) -> impl Iterator<Item = String> {
    files(history).into_iter().filter_map(|(_, file)| Some(printable_text(&file?.problem?)))
}

fn state(FileState { known_since, bytes, bytes_max, problem }: FileState) -> String {
    let nothing = if problem.is_none() { "nothing yet" } else { "unavailable" };
    let reach =
        known_since.map_or(nothing.to_owned(), |time| format!("since {}", topology::Timestamp(time.0 / 1000 * 1000)));
    let problem = problem.map_or_default(|problem| format!("; {}", printable_text(&problem)));
    format!("{reach}, {} of {}{problem}", whole_size(bytes), whole_size(bytes_max))
}
