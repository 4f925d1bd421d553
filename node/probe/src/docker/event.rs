//! Decides how the probe reacts to an event of the daemon, for example by inspecting a container again.
//!
//! Most events change nothing that the page shows, for example `attach`, or `exec_start` of a health check. The filter of the
//! subscription ([`filter`]) excludes these events. If the daemon sends them anyway, the probe ignores them.

use std::collections::HashMap;

use bollard::models::{EventMessage, EventMessageTypeEnum};
use topology::{ContainerId, ImageId, Timestamp};

use super::exits::RunEvent;

/// Types of objects whose events are used.
const TYPES: [&str; 3] = ["container", "image", "network"];
/// Names of the events that are used. Includes podman's names where they differ from Docker's.
const ACTIONS: [&str; 24] = [
    "create",
    "start",
    "restart",
    "kill",
    "stop",
    "die",
    "died",
    "pause",
    "unpause",
    "rename",
    "update",
    "health_status",
    "oom",
    "destroy",
    "remove",
    "connect",
    "disconnect",
    "pull",
    "tag",
    "untag",
    "delete",
    "import",
    "load",
    "loadfromarchive",
];

/// Numbers of the signals that usually do not end a program: `HUP`, `USR1`, `USR2` and `WINCH`.
const RELOAD_SIGNALS: [&str; 4] = ["1", "10", "12", "28"];

const SIGKILL: &str = "9";

/// The event filter of the subscription.
pub(super) fn filter() -> HashMap<String, Vec<String>> {
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
    [("type".to_owned(), texts(&TYPES)), ("event".to_owned(), texts(&ACTIONS))].into()
}

/// The reaction to an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DockerEventAction {
    /// Inspect this container again.
    Inspect(ContainerId),
    /// Inspect this container again. Its processes have started or ended.
    InspectProcesses(ContainerId),
    /// The container is gone.
    Remove(ContainerId),
    /// Image names changed. Inspect the image with this id again, and all images that had one of these names.
    Images { id: Option<ImageId>, names: Vec<String> },
    /// The event changes nothing on the map.
    Ignore,
}

/// The reaction to `event`.
pub(super) fn action(event: &EventMessage) -> DockerEventAction {
    let name = event.action.as_deref().unwrap_or_default();
    let subject = event.actor.as_ref().and_then(|actor| actor.id.as_deref()).unwrap_or_default();
    match event.typ {
        Some(EventMessageTypeEnum::CONTAINER) => container(name, subject),
        Some(EventMessageTypeEnum::NETWORK) if matches!(name, "connect" | "disconnect") => {
            // In podman's event, the actor is the container. In Docker's, it is the network.
            let container = id_of(attribute(event, "container").unwrap_or(subject));
            container.map_or(DockerEventAction::Ignore, DockerEventAction::Inspect)
        }
        Some(EventMessageTypeEnum::IMAGE) if ACTIONS.contains(&name) => DockerEventAction::Images {
            id: ImageId::new(subject.trim_start_matches("sha256:")).ok(),
            names: [Some(subject), attribute(event, "name")].into_iter().flatten().map(str::to_owned).collect(),
        },
        _ => DockerEventAction::Ignore,
    }
}

/// What `event` says about the run of a container, and its time.
pub(super) fn run_event(event: &EventMessage) -> Option<(ContainerId, Timestamp, RunEvent)> {
    let kind = match event.action.as_deref().filter(|_| event.typ == Some(EventMessageTypeEnum::CONTAINER))? {
        "start" => RunEvent::Started,
        "kill" if attribute(event, "signal") == Some(SIGKILL) => RunEvent::Killed,
        "kill" if attribute(event, "signal").is_none_or(|signal| !RELOAD_SIGNALS.contains(&signal)) => {
            RunEvent::Signalled
        }
        // podman reports no `kill` for the signals of a stop.
        "stop" => RunEvent::Signalled,
        "oom" => RunEvent::OomKill,
        "die" | "died" => {
            RunEvent::Died(attribute(event, "exitCode").or(attribute(event, "containerExitCode"))?.parse().ok()?)
        }
        _ => return None,
    };
    let at = Timestamp(u64::try_from(event.time_nano? / 1_000_000).ok()?);
    Some((id_of(event.actor.as_ref()?.id.as_deref()?)?, at, kind))
}

fn attribute<'a>(event: &'a EventMessage, name: &str) -> Option<&'a str> {
    event.actor.as_ref()?.attributes.as_ref()?.get(name).map(String::as_str)
}

fn container(name: &str, subject: &str) -> DockerEventAction {
    let Some(id) = id_of(subject) else { return DockerEventAction::Ignore };
    match name {
        "start" | "die" | "died" => DockerEventAction::InspectProcesses(id),
        "create" | "pause" | "unpause" | "rename" | "update" | "restart" | "oom" => DockerEventAction::Inspect(id),
        // Docker sends `health_status: healthy`, and only if the health has changed. podman sends `health_status` after each check.
        _ if name.starts_with("health_status") => DockerEventAction::Inspect(id),
        "destroy" | "remove" => DockerEventAction::Remove(id),
        _ => DockerEventAction::Ignore,
    }
}

/// The id of a container; `None` if it has characters that are not safe in the path of a request.
pub(crate) fn id_of(text: &str) -> Option<ContainerId> {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte));
    if is_plain { ContainerId::new(text).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EVENTS: &str = include_str!("../../tests/fixtures/docker/events.jsonl");

    fn words(action: &DockerEventAction) -> String {
        match action {
            DockerEventAction::Inspect(id) => format!("inspect {}", id.short()),
            DockerEventAction::InspectProcesses(id) => format!("inspect+processes {}", id.short()),
            DockerEventAction::Remove(id) => format!("remove {}", id.short()),
            DockerEventAction::Images { id, names } => {
                let id = id.as_ref().map_or("-", |id| id.as_str());
                format!("images {} {}", &id[..id.len().min(12)], names[1..].join(" "))
            }
            DockerEventAction::Ignore => "ignore".to_owned(),
        }
    }

    #[test]
    fn recorded_events_cause_requests_only_about_what_they_name() {
        let got: Vec<String> = EVENTS
            .lines()
            .map(|line| serde_json::from_str(line).expect("recorded"))
            .map(|event: EventMessage| {
                format!("{} -> {}", event.action.clone().unwrap_or_default(), words(&action(&event)))
            })
            .collect();
        let want = [
            "connect -> inspect e249f7822551",
            "start -> inspect+processes e249f7822551",
            "create -> inspect 5f380db7146a",
            "attach -> ignore",
            "die -> inspect+processes 82542a13a259",
            "disconnect -> inspect 82542a13a259",
            "pause -> inspect 17ff481a3dd3",
            "rename -> inspect 1ab28761de2c",
            "kill -> ignore",
            "destroy -> remove 1ab28761de2c",
            "exec_create: true  -> ignore",
            "exec_start: true  -> ignore",
            "tag -> images 2dcbbfe24415 toolbox:2",
            "untag -> images 2dcbbfe24415 sha256:2dcbbfe24415a15dd09bc64a7cb9fca789c33536e86f243b12fc3eebef75ee86",
        ];
        assert_eq!(got, want);
    }

    #[test]
    fn unusual_events_are_understood_or_ignored() {
        let cases = [
            ("{}", "ignore"),
            (r#"{"Type":"container","Action":"start"}"#, "ignore"),
            (r#"{"Type":"container","Action":"start","Actor":{"ID":""}}"#, "ignore"),
            (r#"{"Type":"container","Action":"start","Actor":{"ID":"../images"}}"#, "ignore"),
            (r#"{"Type":"container","Action":"died","Actor":{"ID":"ab"}}"#, "inspect+processes ab"),
            (r#"{"Type":"container","Action":"remove","Actor":{"ID":"ab"}}"#, "remove ab"),
            (r#"{"Type":"container","Action":"health_status: healthy","Actor":{"ID":"ab"}}"#, "inspect ab"),
            (r#"{"Type":"container","Action":"oom","Actor":{"ID":"ab"}}"#, "inspect ab"),
            (r#"{"Type":"container","Action":"top","Actor":{"ID":"ab"}}"#, "ignore"),
            (r#"{"Type":"network","Action":"create","Actor":{"ID":"ab"}}"#, "ignore"),
            (r#"{"Type":"network","Action":"connect","Actor":{"ID":"ab","Attributes":{"network":"n"}}}"#, "inspect ab"),
            (
                r#"{"Type":"network","Action":"connect","Actor":{"ID":"ab","Attributes":{"container":"cd"}}}"#,
                "inspect cd",
            ),
            (r#"{"Type":"image","Action":"pull","Actor":{"ID":"a:1","Attributes":{"name":"a"}}}"#, "images a:1 a"),
            (r#"{"Type":"volume","Action":"create","Actor":{"ID":"ab"}}"#, "ignore"),
            (r#"{"Type":"daemon","Action":"reload","Actor":{"ID":"ab","Attributes":null}}"#, "ignore"),
        ];
        for (text, want) in cases {
            let event: EventMessage = serde_json::from_str(text).expect("an event");
            assert_eq!(words(&action(&event)), want, "{text}");
        }
    }
}
