//! Says how the settings of two containers differ, or those of one container at two times.

use std::borrow::Borrow;

use super::known_container::KnownContainer;
use crate::Timestamp;
use crate::model::fact::{Change, ChangeAction, ComparedSettings, ContainerExit, Difference, SettingHashes};

/// A replacement as a change. `None` if an orchestrator has only restarted a container after its crash.
pub(super) fn change(old: &KnownContainer, new: &KnownContainer, at: Timestamp) -> Option<Change> {
    let differences = settings(new).differences_from(settings(old));
    let follows_crash = differences.is_empty() && old.exit.is_some_and(ContainerExit::is_failure);
    (!follows_crash).then(|| Change::new(at, ChangeAction::Replaced, differences))
}

/// All differences of a replacement. Also names the settings that could not be compared.
pub(super) fn of_successor(old: &KnownContainer, new: &KnownContainer) -> String {
    let differences = settings(new).differences_from(settings(old));
    let has_new_image = matches!(differences.first(), Some(Difference::Image(..) | Difference::ImageId(..)));
    let same_image = (!has_new_image).then(|| format!("same image {}", new.image));
    joined(same_image.into_iter().chain(differences.iter().map(Difference::to_string)).chain(not_compared(old, new)))
}

/// The differences of the limits and those of the networks.
pub(super) fn of_update(old: &KnownContainer, new: &KnownContainer) -> [Vec<Difference>; 2] {
    let unchanged = ComparedSettings { image: &old.image, image_id: None, hashes: None, limits: None, networks: None };
    let limits = ComparedSettings { limits: new.limits.as_ref(), ..unchanged };
    let networks = ComparedSettings { networks: new.networks.as_ref(), ..unchanged };
    [limits, networks].map(|part| part.differences_from(settings(old)))
}

/// Joins the parts of a detail that are not empty.
pub(super) fn joined(parts: impl IntoIterator<Item = impl Borrow<str>>) -> String {
    parts.into_iter().filter(|part| !part.borrow().is_empty()).collect::<Vec<_>>().join("; ")
}

fn settings(container: &KnownContainer) -> ComparedSettings<'_> {
    ComparedSettings {
        image: &container.image,
        image_id: container.image_id.as_ref(),
        hashes: container.setting_hashes.as_ref(),
        limits: container.limits.as_ref(),
        networks: container.networks.as_ref(),
    }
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
