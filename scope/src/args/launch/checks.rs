//! The flags of `scope launch` for checks of sites and for alerts.

use anyhow::{Result, ensure};
use clap::Args;
use node::checks::{CheckConfig, GivenCheck};
use topology::model::fact::{Monitoring, Site};
use topology::search::AlertRule;

/// Flags that say what counts as a problem, beside the faults that scope finds by itself.
#[derive(Debug, Args)]
#[command(next_help_heading = "Checks and alerts")]
pub(crate) struct CheckArgs {
    /// Also call this URL once a minute: http://, https:// or tcp://HOST:PORT; can be given several times
    ///
    /// This is for settings files: `scope check add` needs no restart, and holds for all hosts. The URL can be followed by options:
    /// `--check 'https://example.org/health name=shop status=200 max-time=2s text=all good'`. The text is last, and needs no quotes of its own. A `;` separates checks. Everybody who sees the map sees the URL.
    #[arg(long, value_name = "URL", env = "SCOPE_CHECK", value_delimiter = ';', conflicts_with = "no_probe")]
    check: Vec<GivenCheck>,

    /// Call only the URLs of --check: neither the sites that scope finds, nor those of `scope check add`
    #[arg(long, env = "SCOPE_NO_CHECKS")]
    no_checks: bool,

    /// Report a critical problem while this host or one of its containers matches a search; can be given several times
    ///
    /// A rule is a search with a comparison or a state, and a duration: `--alert 'disk > 85% for 10m'`. In the variable, separate
    /// rules with `;`. This is for settings files: `scope alert add` needs no restart, and holds for all hosts.
    #[arg(
        long,
        value_name = "RULE",
        env = "SCOPE_ALERT",
        allow_hyphen_values = true,
        value_delimiter = ';',
        conflicts_with = "no_probe"
    )]
    pub(crate) alert: Vec<AlertRule>,
}

impl CheckArgs {
    pub(crate) fn config(&self) -> Result<CheckConfig> {
        ensure!(self.check.len() <= Site::PER_HOST_MAX, "--check: a host checks at most {} sites", Site::PER_HOST_MAX);
        ensure!(
            self.alert.len() <= Monitoring::ALERTS_MAX,
            "--alert: a host has at most {} rules",
            Monitoring::ALERTS_MAX
        );
        for (position, check) in self.check.iter().enumerate() {
            let contradicts = |other: &GivenCheck| other != check && other.shown_url() == check.shown_url();
            ensure!(!self.check[..position].iter().any(contradicts), "--check: {} is given twice", check.shown_url());
        }
        Ok(CheckConfig { given: self.check.clone(), finds_sites: !self.no_checks })
    }
}
