//! Removes environment variables, arguments and labels from the facts of this host.
//!
//! This happens between the probes and the hub. So neither the mesh nor the web server of this host ever has the removed texts. The
//! probes still have them, because they need some arguments and labels to find containers.
//!
//! The patterns in this file name every fact and every field. A new one does not compile until somebody decides whether it can
//! contain such a text.

use std::collections::BTreeMap;

use probe::{ProbeUpdate, UpdateSender};
use tokio::sync::mpsc;
use topology::model::fact::{Container, Fact, Image, OmittedEntries, Process};

/// The texts that must not leave this host. The default removes nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Redaction {
    /// Names and values of the environment variables of containers.
    pub env: bool,
    /// Command lines of processes and containers. A process keeps only the name of its program.
    pub args: bool,
    /// Labels of containers and images. The name of a container can still show its pod or its Compose project.
    pub labels: bool,
}

impl Redaction {
    /// Returns a sender for the probes, and the task that redacts their updates and sends them to `hub`. The task ends with the probes
    /// or with the hub.
    pub(crate) fn in_front_of(self, hub: UpdateSender) -> (UpdateSender, impl Future<Output = ()>) {
        // The hub has the queue. A probe waits here only while that queue is full.
        let (probes, mut updates) = mpsc::channel(1);
        let task = async move {
            while let Ok(slot) = hub.reserve().await
                && let Some(mut update) = updates.recv().await
            {
                self.redact_update(&mut update);
                slot.send(update);
            }
        };
        (probes, task)
    }

    fn redact_update(self, update: &mut ProbeUpdate) {
        match update {
            ProbeUpdate::Facts(_, facts) => facts.values_mut().for_each(|fact| self.redact_fact(fact)),
            // Metrics have only ids and numbers. A status describes a source, and never a container or a process.
            ProbeUpdate::MetricBlock(..)
            | ProbeUpdate::Status(..)
            | ProbeUpdate::Cost(..)
            | ProbeUpdate::Lost(..)
            | ProbeUpdate::Ended(_) => {}
        }
    }

    fn redact_fact(self, fact: &mut Fact) {
        match fact {
            Fact::Container(container) => self.redact_container(container),
            Fact::Image(image) => self.redact_image(image),
            Fact::Process(process) => self.redact_process(process),
            // These facts come from the kernel, from DNS and from the settings of this peer.
            Fact::Host(_)
            | Fact::Listener(_)
            | Fact::Flow(_)
            | Fact::Namespace(_)
            | Fact::RemoteName(_)
            | Fact::Services(_)
            | Fact::Summary(_)
            | Fact::Status(_) => {}
        }
    }

    fn redact_container(self, container: &mut Container) {
        let Container {
            command,
            labels,
            env,
            omitted: OmittedEntries { labels: more_labels, env: more_env, networks: _, ports: _, mounts: _, tags: _ },
            id: _,
            name: _,
            image: _,
            image_id: _,
            created_at: _,
            started_at: _,
            state: _,
            health: _,
            oom_killed: _,
            restart_count: _,
            hostname: _,
            network_mode: _,
            networks: _,
            ports: _,
            mounts: _,
            runtime: _,
            user: _,
            init_pid: _,
        } = container;
        if self.env {
            (*env, *more_env) = (BTreeMap::new(), 0);
        }
        if self.args {
            *command = String::new();
        }
        if self.labels {
            (*labels, *more_labels) = (BTreeMap::new(), 0);
        }
    }

    fn redact_image(self, image: &mut Image) {
        let Image { labels, omitted, id: _, tags: _, size_bytes: _ } = image;
        if self.labels {
            (*labels, omitted.labels) = (BTreeMap::new(), 0);
        }
    }

    fn redact_process(self, process: &mut Process) {
        let Process {
            name,
            command_line,
            id: _,
            parent: _,
            container: _,
            user: _,
            threads: _,
            netns: _,
            open_files_max: _,
        } = process;
        if self.args {
            *name = program_name(name, &std::mem::take(command_line)).to_owned();
        }
    }
}

/// The name of a process without any part of its arguments.
///
/// The usual name is not safe. A process can replace its arguments with one title, such as `sshd: anna@pts/0` or
/// `node app.js --dir=/a/b`. The usual name is then the whole title, or its end. Only the first word always names the program.
fn program_name<'a>(name: &'a str, command_line: &'a str) -> &'a str {
    let first_word = |text: &'a str| text.split(' ').next().unwrap_or_default();
    let program = match first_word(command_line) {
        // The name is from the kernel. It can still be the beginning of a title.
        "" => first_word(name),
        path => path.rsplit('/').next().unwrap_or_default(),
    };
    // A login shell begins with a dash.
    let program = program.trim_start_matches('-').trim_end_matches(':');
    &program[..program.floor_char_boundary(probe::process::NAME_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use probe::SourceId;
    use topology::model::codec;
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
            let (probes, task) = redaction.in_front_of(hub);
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

    #[test]
    fn a_process_keeps_only_the_name_of_its_program() {
        // Columns: the usual name, the command line, the name without arguments.
        let cases = [
            ("python3", "/usr/bin/python3 app.py", "python3"),
            ("bash", "-bash", "bash"),
            ("sshd: anna@pts/0", "sshd: anna@pts/0", "sshd"),
            ("private", "node app.js --dir=/srv/private", "node"),
            ("private", "/proc/self/exe --dir=/srv/private", "exe"),
            ("npm run private", "", "npm"),
            ("[kworker/0:1]", "", "[kworker/0:1]"),
        ];
        for (name, command_line, want) in cases {
            assert_eq!(program_name(name, command_line), want, "{command_line:?}");
        }
    }
}
