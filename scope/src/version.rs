//! `scope version`: which build this program is, and what it contains.

use anyhow::Result;

use crate::output::stdout::print_line;

/// The commit, if `make` has built this program.
const COMMIT: Option<&str> = option_env!("SCOPE_COMMIT");

/// Prints the version.
pub(crate) fn version() -> Result<()> {
    let without_ebpf = node::probe::connections::ebpf::missing_because();
    let has_page = node::has_page();
    let linked = if cfg!(target_feature = "crt-static") { "static" } else { "dynamic" };
    let features = [("page", has_page), ("ebpf", without_ebpf.is_none()), (linked, true)];
    let features: Vec<_> = features.iter().filter(|(_, is_there)| *is_there).map(|(name, _)| *name).collect();

    print_line(concat!("scope ", env!("CARGO_PKG_VERSION")))?;
    print_line(format_args!("commit    {}", COMMIT.unwrap_or("unknown, because `make` has not built this program")))?;
    print_line(format_args!("features  {}", features.join(", ")))?;
    if let Some(reason) = without_ebpf {
        print_line(format_args!("missing   ebpf: {reason}"))?;
    }
    if !has_page {
        print_line("missing   page: `make` builds it")?;
    }
    Ok(())
}
