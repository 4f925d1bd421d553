//! The labels that orchestrators set on containers.

/// The Compose project. Other containers can inherit the labels of Compose from their image.
pub const COMPOSE_PROJECT: &str = "com.docker.compose.project";
/// The Compose service.
pub const COMPOSE_SERVICE: &str = "com.docker.compose.service";
/// `True` on a container that `compose run` has started.
pub const COMPOSE_ONE_OFF: &str = "com.docker.compose.oneoff";
/// The paths of the Compose files of the project, separated by commas.
pub const COMPOSE_FILES: &str = "com.docker.compose.project.config_files";
/// The Swarm stack.
pub const SWARM_STACK: &str = "com.docker.stack.namespace";
/// The Swarm service. In a stack, it begins with the name of the stack.
pub const SWARM_SERVICE: &str = "com.docker.swarm.service.name";
/// The task definition of Amazon ECS.
pub const ECS_FAMILY: &str = "com.amazonaws.ecs.task-definition-family";
/// The name of the container in this task definition.
pub const ECS_CONTAINER: &str = "com.amazonaws.ecs.container-name";
/// The Kubernetes namespace.
pub const POD_NAMESPACE: &str = "io.kubernetes.pod.namespace";
/// The name of the pod.
pub const POD_NAME: &str = "io.kubernetes.pod.name";
/// The UID of the pod.
pub const POD_UID: &str = "io.kubernetes.pod.uid";
/// The name of the container in its pod.
pub const POD_CONTAINER: &str = "io.kubernetes.container.name";

/// The label and its value on a sandbox, the container that keeps the namespaces of a pod. Kubernetes sets it only if Docker is the
/// runtime. The probe sets it on all sandboxes.
pub const POD_SANDBOX: (&str, &str) = ("io.kubernetes.docker.type", "podsandbox");

/// The labels that decide to which workload and pod a container belongs.
pub const OF_WORKLOAD: [&str; 12] = [
    COMPOSE_PROJECT,
    COMPOSE_SERVICE,
    COMPOSE_ONE_OFF,
    SWARM_STACK,
    SWARM_SERVICE,
    ECS_FAMILY,
    ECS_CONTAINER,
    POD_NAMESPACE,
    POD_NAME,
    POD_UID,
    POD_CONTAINER,
    POD_SANDBOX.0,
];
