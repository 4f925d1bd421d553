//! Adds the cluster and the workload to the containers of pods. The runtimes know neither.

use std::collections::BTreeMap;

use topology::model::fact::{Container, Fact, PodOwner};
use topology::model::workload::{pod_uid, workload_of_pod};
use topology::{ClusterId, FactKey};

/// The cluster and the workloads that the source `kubernetes` has reported.
#[derive(Debug, Default)]
pub(super) struct PodOwners {
    cluster: Option<ClusterId>,
    /// The workloads that do not follow from the name of their pod, by the UID of the pod.
    workloads: BTreeMap<String, String>,
}

impl PodOwners {
    /// Takes the facts of the source. Returns the keys of the containers among `all` that have another owner now.
    pub(super) fn replace<'a>(
        &mut self,
        of_source: impl Iterator<Item = &'a Fact>,
        all: impl Iterator<Item = &'a Fact>,
    ) -> Vec<FactKey> {
        let containers: Vec<&Container> =
            all.filter_map(|fact| if let Fact::Container(fact) = fact { Some(fact) } else { None }).collect();
        let before: Vec<_> = containers.iter().map(|container| self.owner_of(container)).collect();
        // A container can outlive the object of its pod.
        self.workloads.retain(|uid, _| containers.iter().any(|container| pod_uid(container) == Some(uid)));
        for fact in of_source {
            match fact {
                Fact::Member(member) => self.cluster = Some(member.cluster.clone()),
                Fact::Pod(object)
                    if let Some(pod) = object.pod().filter(|pod| pod.workload != workload_of_pod(&object.name)) =>
                {
                    self.workloads.insert(pod.uid.clone(), pod.workload.clone());
                }
                _ => {}
            }
        }
        let changed =
            containers.into_iter().zip(before).filter(|(container, before)| self.owner_of(container) != *before);
        changed.map(|(container, _)| FactKey::Container(container.id.clone())).collect()
    }

    pub(super) fn added_to(&self, mut fact: Fact) -> Fact {
        if let Fact::Container(container) = &mut fact {
            container.owner = self.owner_of(container).map(Box::new);
        }
        fact
    }

    fn owner_of(&self, container: &Container) -> Option<PodOwner> {
        Some(PodOwner { cluster: self.cluster.clone()?, workload: self.workloads.get(pod_uid(container)?).cloned() })
    }
}
