//! The flags of `scope launch` for checks of sites and for alerts.

use anyhow::{Result, ensure};
use clap::Args;
use node::checks::{CheckConfig, GivenCheck};
use topology::model::fact::Site;
use topology::search::AlertRule;

/// Flags that say what counts as a problem, beside the faults that scope finds by itself.
#[derive(Debug, Args)]
#[command(next_help_heading = "Checks and alerts")]
pub(crate) struct CheckArgs {
    /// Also call this URL once a minute: http://, https:// or tcp://HOST:PORT; can be given several times
    ///
    /// The URL can be followed by the expected status and text: `--check 'https://example.org/health status=200 text=all good'`.
    /// The text needs no quotes of its own. A `;` separates checks. Everybody who sees the map sees the URL.
    #[arg(long, value_name = "URL", env = "SCOPE_CHECK", value_delimiter = ';', conflicts_with = "no_probe")]
    check: Vec<GivenCheck>,

    /// Do not call the sites that scope finds on this host. Those of --check are still called
    #[arg(long, env = "SCOPE_NO_CHECKS")]
    no_checks: bool,

    /// Report a critical problem while this host or one of its containers matches a search; can be given several times
    ///
    /// A rule is a search with a comparison or a state, and a duration: `--alert 'disk > 85% for 10m'`. In the variable, separate
    /// rules with `;`.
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
        for (position, check) in self.check.iter().enumerate() {
            let contradicts = |other: &GivenCheck| other != check && other.name() == check.name();
            ensure!(!self.check[..position].iter().any(contradicts), "--check: {} is given twice", check.name());
        }
        Ok(CheckConfig { given: self.check.clone(), finds_sites: !self.no_checks })
    }
}
