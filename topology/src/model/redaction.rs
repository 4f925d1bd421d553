//! Removes environment variables, arguments and labels from facts.
//!
//! The patterns in this file name every fact and every field. A new one does not compile until somebody decides whether it can
//! contain such a text.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::fact::{
    Container, Fact, FieldChange, Image, Object, ObjectChange, ObjectKind, OmittedEntries, Process, SettingDifference,
    SettingList, TroubleKind,
};
use super::workload::programs::{PROGRAM, executable};

/// The texts to remove. The default removes nothing.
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
    /// Removes all three kinds of texts.
    pub const ALL: Self = Self { env: true, args: true, labels: true };

    /// Removes the texts from a fact.
    pub fn redact_fact(self, fact: &mut Fact) {
        match fact {
            Fact::Container(container) => self.redact_container(container),
            Fact::Image(image) => self.redact_image(image),
            Fact::Process(process) => self.redact_process(process),
            Fact::Workload(report) => {
                for change in &mut report.changes {
                    change.differences.retain(|difference| match difference {
                        SettingDifference::Entries { list: SettingList::Variables, .. } => !self.env,
                        SettingDifference::Entries { list: SettingList::Labels, .. } => !self.labels,
                        _ => true,
                    });
                    if let Some(ObjectChange::Edited(_, fields, _)) = change.object.as_deref_mut() {
                        fields.iter_mut().for_each(|field| self.redact_field(field));
                    }
                }
            }
            Fact::Pod(object) | Fact::Object(object) => self.redact_object(object),
            // These facts come from the kernel, from DNS and from the settings of a peer.
            Fact::Host(_)
            | Fact::Listener(_)
            | Fact::UnixListener(_)
            | Fact::Flow(_)
            | Fact::Symptom(_)
            | Fact::Expected(_)
            | Fact::Silence(_)
            | Fact::Site(_)
            | Fact::Monitoring(_)
            | Fact::Notifier(_)
            | Fact::Namespace(_)
            | Fact::RemoteName(_)
            | Fact::Services(_)
            | Fact::Member(_)
            | Fact::CompleteSet(_)
            | Fact::Summary(_)
            | Fact::Status(_) => {}
        }
    }

    fn redact_field(self, FieldChange { path, old, new }: &mut FieldChange) {
        if self.env && path.contains("env.") {
            "env".clone_into(path);
        }
        if let Some(position) = path.find(".matchExpressions").filter(|_| self.labels) {
            path.truncate(position);
        }
        // The values of labels and selectors are lists of pairs.
        old.iter_mut().chain(new).filter(|value| self.labels && value.contains('=')).for_each(String::clear);
    }

    /// The error of a runtime can quote a command or a variable, and a selector has labels.
    fn redact_object(self, object: &mut Object) {
        let hides_errors = self.env || self.args;
        for trouble in object.trouble.iter_mut().chain(&mut object.pending) {
            if (hides_errors && trouble.kind == TroubleKind::NotStarting)
                || (self.labels && trouble.kind == TroubleKind::NoEndpoints)
            {
                "its host does not publish the reason".clone_into(&mut trouble.detail);
            }
        }
        if let ObjectKind::Service(spec) = &mut object.kind
            && self.labels
            && !spec.selector.is_empty()
        {
            "***".clone_into(&mut spec.selector);
        }
    }

    fn redact_container(self, container: &mut Container) {
        let Container {
            command,
            name,
            runtime,
            labels,
            env,
            setting_hashes,
            omitted: OmittedEntries { labels: more_labels, env: more_env, networks: _, ports: _, mounts: _, tags: _ },
            id: _,
            image: _,
            image_id: _,
            created_at: _,
            started_at: _,
            state: _,
            health: _,
            check_failed_at: _,
            oom_killed: _,
            oom_kill_at: _,
            last_exit: _,
            limits: _,
            restart_count: _,
            hostname: _,
            network_mode: _,
            networks: _,
            ports: _,
            mounts: _,
            is_application: _,
            user: _,
            init_pid: _,
            owner: _,
        } = container;
        if self.env {
            (*env, *more_env) = (BTreeMap::new(), 0);
            setting_hashes.iter_mut().for_each(|hashes| Arc::make_mut(hashes).variables = None);
        }
        if self.args {
            // The name of a program can be that of its script.
            if runtime == PROGRAM {
                *name = executable(name, command).to_owned();
            }
            *command = String::new();
        }
        if self.labels {
            (*labels, *more_labels) = (BTreeMap::new(), 0);
            setting_hashes.iter_mut().for_each(|hashes| Arc::make_mut(hashes).labels.clear());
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
            *name = executable(name, &std::mem::take(command_line)).to_owned();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(executable(name, command_line), want, "{command_line:?}");
        }
    }
}
