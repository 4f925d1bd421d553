//! Names of containers that stay the same if a container is replaced.

mod generated_names;

use crate::model::fact::Container;
use crate::view::options::image_name;
use generated_names::{is_generated, workload};

/// The name that a container shares with its replicas and with its replacements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StableName<'a> {
    /// A service of Compose or Swarm, or a workload of Kubernetes. All containers of a pod have this name, and so has its sandbox.
    Service {
        /// The Compose project, Swarm stack or Kubernetes namespace. It can be empty.
        project: &'a str,
        /// The name within the project.
        name: &'a str,
    },
    /// A service of systemd, without the ending `.service`.
    Unit(&'a str),
    /// The image, without its tag. The name of the container is generated or missing.
    Image(&'a str),
    /// A name that somebody has chosen. The short id, if nothing else is known.
    Container(&'a str),
}

impl<'a> StableName<'a> {
    /// The stable name of a container.
    #[must_use]
    pub fn of(container: &'a Container) -> Self {
        let (name, image) = (container.name.as_str(), image_name(&container.image));
        if let Some((project, name)) = service_of(container) {
            Self::Service { project, name }
        } else if container.id.is_service() {
            Self::Unit(name.strip_suffix(".service").unwrap_or(name))
        } else if !image.is_empty() && (name.is_empty() || is_generated(name)) {
            Self::Image(image)
        } else {
            Self::Container(if name.is_empty() { container.id.short() } else { name })
        }
    }
}

/// The project and the name of the service that a container belongs to. The project can be empty.
fn service_of(container: &Container) -> Option<(&str, &str)> {
    let label = |name: &str| container.labels.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let labels = |project, service| Some((label(project).unwrap_or_default(), label(service)?));
    // An image that Compose has built has the labels of Compose. So the labels of the other orchestrators come first.
    if let Some((namespace, pod)) = labels("io.kubernetes.pod.namespace", "io.kubernetes.pod.name") {
        return Some((namespace, workload(pod)));
    }
    if let Some((stack, service)) = labels("com.docker.stack.namespace", "com.docker.swarm.service.name") {
        let in_stack = service.strip_prefix(stack).and_then(|rest| rest.strip_prefix('_'));
        return Some((stack, in_stack.unwrap_or(service)));
    }
    labels("com.amazonaws.ecs.task-definition-family", "com.amazonaws.ecs.container-name")
        .or_else(|| labels("com.docker.compose.project", "com.docker.compose.service"))
}
