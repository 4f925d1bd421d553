//! Says how the settings of two containers differ, or those of one container at two times.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use super::known_container::KnownContainer;
use crate::Timestamp;
use crate::model::fact::{Change, ChangeAction, ContainerExit, Edit, SettingDifference, SettingHashes, SettingList};

/// Maximum number of names in one [`SettingDifference`].
const NAMES_MAX: usize = 8;

/// Maximum length of such a name, in bytes.
const NAME_BYTES_MAX: usize = 64;

/// A replacement as a change. `None` if an orchestrator has only restarted a container after its end.
pub(super) fn change(old: &KnownContainer, new: &KnownContainer, at: Timestamp) -> Option<Change> {
    let differences = between(old, new);
    let is_restart = new.restart_count > old.restart_count || old.exit.is_some_and(ContainerExit::is_failure);
    (!is_restart || !differences.is_empty()).then(|| Change::new(at, ChangeAction::Replaced, differences))
}

/// All differences of a replacement. Also names the settings that could not be compared.
pub(super) fn of_successor(old: &KnownContainer, new: &KnownContainer) -> String {
    let differences = between(old, new);
    let has_new_image =
        matches!(differences.first(), Some(SettingDifference::Image(..) | SettingDifference::ImageId(..)));
    let same_image = (!has_new_image).then(|| format!("same image {}", new.image));
    joined(
        same_image
            .into_iter()
            .chain(differences.iter().map(SettingDifference::to_string))
            .chain(not_compared(old, new)),
    )
}

/// The differences of the limits and those of the networks.
pub(super) fn of_update(old: &KnownContainer, new: &KnownContainer) -> [Vec<SettingDifference>; 2] {
    let limits = old.limits.clone().zip(new.limits.clone()).filter(|(old, new)| old != new);
    let mut networks = Vec::new();
    if let Some((old, new)) = old.networks.as_ref().zip(new.networks.as_ref()) {
        networks.extend(entries(SettingList::Networks, Edit::Added, new.difference(old)));
        networks.extend(entries(SettingList::Networks, Edit::Removed, old.difference(new)));
    }
    [Vec::from_iter(limits.map(|limits| SettingDifference::Limits(Box::new(limits.into())))), networks]
}

/// Joins the parts of a detail that are not empty.
pub(super) fn joined(parts: impl IntoIterator<Item = impl Borrow<str>>) -> String {
    parts.into_iter().filter(|part| !part.borrow().is_empty()).collect::<Vec<_>>().join("; ")
}

/// The differences of the settings that are known on both sides. The most important one is first.
fn between(old: &KnownContainer, new: &KnownContainer) -> Vec<SettingDifference> {
    let mut all = Vec::new();
    if old.image != new.image {
        all.push(SettingDifference::Image(old.image.clone(), new.image.clone()));
    } else if let Some(ids) = old.image_id.clone().zip(new.image_id.clone()).filter(|(old, new)| old != new) {
        all.push(SettingDifference::ImageId(new.image.clone(), ids.0, ids.1));
    }
    let mut mounts = Vec::new();
    if let Some((old, new)) = old.setting_hashes.as_ref().zip(new.setting_hashes.as_ref()) {
        all.extend((old.command != new.command).then_some(SettingDifference::Command));
        all.extend(of_tables(SettingList::Variables, old.variables.as_ref().zip(new.variables.as_ref())));
        all.extend((old.health_check != new.health_check).then_some(SettingDifference::HealthCheck));
        all.extend(of_tables(SettingList::Labels, Some((&old.labels, &new.labels))));
        mounts = of_tables(SettingList::Mounts, old.mounts.as_ref().zip(new.mounts.as_ref()));
    }
    let [limits, networks] = of_update(old, new);
    [all, limits, mounts, networks].concat()
}

fn not_compared(old: &KnownContainer, new: &KnownContainer) -> Option<String> {
    let both_have =
        |has: fn(&SettingHashes) -> bool| [old, new].iter().all(|side| side.setting_hashes.as_deref().is_some_and(has));
    let known = [
        ("command", both_have(|_| true)),
        ("variables", both_have(|hashes| hashes.variables.is_some())),
        ("limits", old.limits.is_some() && new.limits.is_some()),
        ("mounts", both_have(|hashes| hashes.mounts.is_some())),
    ];
    let unknown: Vec<&str> = known.into_iter().filter(|(_, is_known)| !is_known).map(|(what, _)| what).collect();
    (!unknown.is_empty()).then(|| format!("not compared: {}", unknown.join(", ")))
}

/// The hashes of the values of a list, by their names.
type Table = BTreeMap<String, u64>;

fn of_tables(list: SettingList, tables: Option<(&Table, &Table)>) -> Vec<SettingDifference> {
    let Some((old, new)) = tables else { return Vec::new() };
    let changed = new.keys().filter(|name| old.get(*name).is_some_and(|old| *old != new[*name]));
    let differences = [
        entries(list, Edit::Changed, changed),
        entries(list, Edit::Added, new.keys().filter(|name| !old.contains_key(*name))),
        entries(list, Edit::Removed, old.keys().filter(|name| !new.contains_key(*name))),
    ];
    differences.into_iter().flatten().collect()
}

/// `None` if there are no names.
fn entries<'a>(list: SettingList, edit: Edit, mut all: impl Iterator<Item = &'a String>) -> Option<SettingDifference> {
    let first = all.by_ref().take(NAMES_MAX).map(|name| name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned());
    let names: Vec<String> = first.collect();
    (!names.is_empty()).then(|| SettingDifference::Entries { list, edit, names, more: all.count() })
}
