//! Removes environment variables, arguments and labels from the facts of this host.
//!
//! This happens between the probes and the hub. So neither the mesh nor the web server of this host ever has the removed texts. The
//! probes still have them, because they need some arguments and labels to find containers.

use probe::{ProbeUpdate, UpdateSender};
use tokio::sync::mpsc;
use topology::model::redaction::Redaction;

/// Returns a sender for the probes, and the task that redacts their updates and sends them to `hub`. The task ends with the probes
/// or with the hub.
pub(crate) fn in_sandboxed_of(hub: UpdateSender, redaction: Redaction) -> (UpdateSender, impl Future<Output = ()>) {
    // The hub has the queue. A probe waits here only while that queue is full.
    let (probes, mut updates) = mpsc::channel(1);
    let task = async move {
        while let Ok(slot) = hub.reserve().await
            && let Some(mut update) = updates.recv().await
        {
            redact_update(redaction, &mut update);
            slot.send(update);
        }
    };
    (probes, task)
}

fn redact_update(redaction: Redaction, update: &mut ProbeUpdate) {
    match update {
        ProbeUpdate::Facts(_, facts) => facts.values_mut().for_each(|fact| redaction.redact_fact(fact)),
        // Metrics have only ids and numbers. A status describes a source, and never a container or a process.
        ProbeUpdate::MetricBlock(..)
        | ProbeUpdate::Requests(_)
        | ProbeUpdate::Status(..)
        | ProbeUpdate::Cost(..)
        | ProbeUpdate::Stalled(..)
        | ProbeUpdate::Lost(..)
        | ProbeUpdate::Ended(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use probe::SourceId;
    use topology::model::codec;
    use topology::model::fact::{Container, Fact, Image, Process};
    use topology::{ContainerId, ImageId, ProcessId};

    use super::*;

    /// Facts in which each text that can be removed contains the name of its kind.
    fn facts() -> ProbeUpdate {
        let labels = BTreeMap::from([("LABEL-name".to_owned(), "LABEL-value".to_owned())]);
        let container = Container {
            name: "web".to_owned(),
            command: "server ARGUMENT".to_owned(),
            labels: labels.clone(),
            env: [("VARIABLE_NAME".to_owned(), Some("VARIABLE-value".to_owned()))].into(),
            ..Container::new(ContainerId::new("aaaa").unwrap())
        };
        let image = Image { labels, ..Image::new(ImageId::new("bbbb").unwrap()) };
        let process = Process {
            name: "server: ARGUMENT".to_owned(),
            command_line: "server: ARGUMENT".to_owned(),
            ..Process::new(ProcessId { pid: 7, start: 1 })
        };
        let facts = [Fact::Container(container), Fact::Image(image), Fact::Process(process)];
        ProbeUpdate::Facts(SourceId::Docker, facts.into_iter().map(|fact| (fact.key(), fact)).collect())
    }

    #[tokio::test]
    async fn the_hub_gets_exactly_the_texts_that_are_not_redacted() {
        for bits in 0..8 {
            let redaction = Redaction { env: bits & 1 != 0, args: bits & 2 != 0, labels: bits & 4 != 0 };
            let (hub, mut received) = mpsc::channel(1);
            let (probes, task) = in_sandboxed_of(hub, redaction);
            tokio::spawn(task);
            probes.send(facts()).await.unwrap();
            let Some(ProbeUpdate::Facts(_, facts)) = received.recv().await else { panic!("no facts") };
            let encoded: Vec<u8> = facts.values().flat_map(codec::encode).collect();
            let has = |text| String::from_utf8_lossy(&encoded).contains(text);
            let removed = Redaction { env: !has("VARIABLE"), args: !has("ARGUMENT"), labels: !has("LABEL") };
            assert_eq!(removed, redaction);
            assert!(has("web") && has("server"), "names stay");

            drop(probes);
            assert!(received.recv().await.is_none(), "the hub sees that the probes have ended");
        }
    }
}
