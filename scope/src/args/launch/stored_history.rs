//! The flags of `scope launch` for the two files of the history.

use clap::Args;
use history::database::BYTES_MIN;
use node::HistoryConfig;
use topology::model::units::parse_size;

/// Flags that say how much a peer remembers.
#[derive(Debug, Args)]
#[command(next_help_heading = "History")]
pub(crate) struct StoredHistoryArgs {
    /// Disk space for the map of past moments and for charts; 0 switches both off
    ///
    /// The file is front/history.sqlite in the state directory. It has the changes of all hosts. The oldest ones are deleted first.
    /// An eighth of the space is for front/trends.sqlite, which has the charts of a year.
    /// `scope status` shows how far back it reaches.
    #[arg(long, value_name = "SIZE", env = "SCOPE_HISTORY", default_value = "256MB", value_parser = file_size)]
    history: u64,

    /// Disk space for the list of this host's changes; 0 switches it off
    ///
    /// The file is front/changes.sqlite in the state directory. `scope changes` needs it.
    // The flag has its name from 0.4, whose settings stay valid.
    #[arg(long = "relations", value_name = "SIZE", env = "SCOPE_RELATIONS", default_value = "64MB", value_parser = file_size)]
    changes: u64,
}

impl StoredHistoryArgs {
    pub(crate) fn config(&self) -> HistoryConfig {
        HistoryConfig { changes_bytes_max: self.changes, recording_bytes_max: self.history }
    }
}

fn file_size(text: &str) -> Result<u64, &'static str> {
    if text == "0" {
        return Ok(0);
    }
    let bytes = parse_size(text)? as u64;
    if bytes < BYTES_MIN { Err("give at least `1MB`, or `0` to switch it off") } else { Ok(bytes) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_off_or_has_at_least_a_megabyte() {
        assert_eq!(["0", "1GiB", "256", "10KB"].map(|text| file_size(text).ok()), [Some(0), Some(1 << 30), None, None]);
    }
}
