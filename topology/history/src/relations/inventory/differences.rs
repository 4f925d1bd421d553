//! Says how the settings of two containers differ, or those of one container at two times. Values of variables are never named.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use topology::model::fact::{ResourceLimits, SettingHashes};
use topology::model::units::whole_size;

use super::known_container::KnownContainer;

/// Maximum number of names in one list. A detail must fit into an event.
const NAMES_MAX: usize = 8;

/// Maximum length of such a name, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// All differences of a replacement. Also names the settings that could not be compared.
pub(super) fn of_successor(old: &KnownContainer, new: &KnownContainer) -> String {
    let hashes = old.setting_hashes.as_deref().zip(new.setting_hashes.as_deref());
    let of_table = |what, table: fn(&SettingHashes) -> &Option<BTreeMap<String, u64>>| {
        let (old, new) = hashes?;
        Some(of_names(what, table(old).as_ref()?, table(new).as_ref()?))
    };
    let command = hashes.map(|(old, new)| if old.command == new.command { "" } else { "command changed" }.to_owned());
    let compared = [
        ("command", command),
        ("variables", of_table("variables", |hashes| &hashes.variables)),
        ("limits", (old.limits.is_some() && new.limits.is_some()).then(|| of_limits(old, new))),
        ("mounts", of_table("mounts", |hashes| &hashes.mounts)),
    ];
    let unknown = listed("not compared", compared.iter().filter(|(_, text)| text.is_none()).map(|(what, _)| *what));
    let known = compared.into_iter().filter_map(|(_, text)| text);
    joined([new.image_difference(old)].into_iter().chain(known).chain([of_networks(old, new), unknown]))
}

/// For example `memory limit 256 MB → 48 MB`. Empty if the limits are equal or unknown.
pub(super) fn of_limits(old: &KnownContainer, new: &KnownContainer) -> String {
    let (Some(old), Some(new)) = (&old.limits, &new.limits) else { return String::new() };
    if old == new {
        return String::new();
    }
    let described = |size| {
        let changed = limit_texts(old, size).into_iter().zip(limit_texts(new, size)).filter(|(old, new)| old != new);
        joined(changed.map(|((what, old), (_, new))| format!("{what} {old} → {new}")))
    };
    // Rounding can hide a small difference.
    Some(described(whole_size))
        .filter(|text| !text.is_empty())
        .unwrap_or_else(|| described(|bytes| format!("{bytes} B")))
}

/// For example `networks removed: backend`. Empty if the networks are equal or unknown.
pub(super) fn of_networks(old: &KnownContainer, new: &KnownContainer) -> String {
    let (Some(old), Some(new)) = (&old.networks, &new.networks) else { return String::new() };
    let [added, removed] = [new.difference(old), old.difference(new)].map(|names| names.map(String::as_str));
    joined([listed("networks added", added), listed("networks removed", removed)])
}

/// Joins the parts of a detail that are not empty.
pub(super) fn joined(parts: impl IntoIterator<Item = impl Borrow<str>>) -> String {
    parts.into_iter().filter(|part| !part.borrow().is_empty()).collect::<Vec<_>>().join("; ")
}

fn limit_texts(limits: &ResourceLimits, size: fn(u64) -> String) -> [(&'static str, String); 6] {
    let ResourceLimits { memory_bytes, swap_bytes, cpu_millicores, cpuset, pids, open_files } = limits;
    let texts = [
        ("memory limit", memory_bytes.map(size)),
        ("swap limit", swap_bytes.map(size)),
        ("CPU limit", cpu_millicores.map(|millicores| (millicores as f64 / 1000.0).to_string())),
        ("CPU set", cpuset.clone()),
        ("process limit", pids.map(|number| number.to_string())),
        ("open file limit", open_files.map(|number| number.to_string())),
    ];
    texts.map(|(what, text)| (what, text.unwrap_or_else(|| "none".to_owned())))
}

/// For example `variables changed: MODE, TOKEN; variables added: DEBUG`.
fn of_names(what: &str, old: &BTreeMap<String, u64>, new: &BTreeMap<String, u64>) -> String {
    let changed = new.iter().filter(|(name, hash)| old.get(*name).is_some_and(|old| old != *hash));
    joined([
        listed(&format!("{what} changed"), changed.map(|(name, _)| name.as_str())),
        listed(&format!("{what} added"), new.keys().filter(|name| !old.contains_key(*name)).map(String::as_str)),
        listed(&format!("{what} removed"), old.keys().filter(|name| !new.contains_key(*name)).map(String::as_str)),
    ])
}

/// `TITLE: a, b and 3 more`. Empty if there are no names.
fn listed<'a>(title: &str, mut names: impl Iterator<Item = &'a str>) -> String {
    let first = names.by_ref().take(NAMES_MAX).map(|name| &name[..name.floor_char_boundary(NAME_BYTES_MAX)]);
    let first = first.collect::<Vec<_>>().join(", ");
    match names.count() {
        _ if first.is_empty() => first,
        0 => format!("{title}: {first}"),
        more => format!("{title}: {first} and {more} more"),
    }
}
