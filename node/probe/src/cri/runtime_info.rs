//! Details that the runtimes report although the CRI does not define them. They are JSON in the map `info` of a response. containerd
//! and CRI-O use the same names for the parts that are read here. The description of a container follows the
//! [OCI runtime specification](https://github.com/opencontainers/runtime-spec/blob/main/config.md).

use std::collections::HashMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;

/// Details of a container, or of the sandbox of a pod. Any of them may be missing.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RuntimeInfo {
    /// Pid of the first process, as the runtime sees it. 0 if no process runs.
    pub pid: u32,
    /// Image of a sandbox.
    pub image: String,
    /// The request to create the container. Only containerd has it.
    pub config: Option<RequestedConfig>,
    /// The container as the runtime started it.
    #[serde(rename = "runtimeSpec")]
    pub spec: Option<RuntimeSpec>,
}

/// The request to create a pod. `scope` reads only these fields.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RequestedConfig {
    /// The ports of the containers in the pod.
    pub port_mappings: Vec<PodPort>,
}

/// Description of a container.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RuntimeSpec {
    /// Host name in the container.
    pub hostname: String,
    /// The main process.
    pub process: RuntimeProcess,
    /// Notes of the runtime.
    pub annotations: HashMap<String, String>,
    /// The settings for Linux, such as `resources`.
    pub linux: serde_json::Value,
}

/// Description of a process.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RuntimeProcess {
    /// Whether it has a terminal.
    pub terminal: bool,
    /// The program and its arguments.
    pub args: Vec<String>,
    /// Environment variables as `NAME=value`.
    pub env: Vec<String>,
    /// Its permissions.
    pub capabilities: RuntimeCapabilities,
}

/// Capabilities of a process.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct RuntimeCapabilities {
    /// All capabilities that the process can ever get, such as `CAP_SYS_ADMIN`.
    pub bounding: Vec<String>,
}

/// A port in a pod. Kubernetes, containerd and CRI-O write the same fields in different ways.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodPort {
    /// The port in the pod.
    #[serde(alias = "containerPort", alias = "ContainerPort")]
    pub container_port: i32,
    /// The port of the host that leads to it. 0 if there is none.
    #[serde(alias = "hostPort", alias = "HostPort")]
    pub host_port: i32,
    /// The only address of the host at which `host_port` is open. Empty for all addresses.
    #[serde(alias = "hostIP", alias = "HostIP")]
    pub host_ip: String,
    /// The protocol.
    #[serde(alias = "Protocol")]
    pub protocol: PodPortProtocol,
}

/// The protocol of a port.
#[derive(Clone, Debug, Deserialize)]
#[serde(untagged)]
pub enum PodPortProtocol {
    /// Its number in the CRI: 0 is TCP, 1 is UDP, 2 is SCTP.
    Number(usize),
    /// For example `TCP`.
    Name(String),
}

impl Default for PodPortProtocol {
    fn default() -> Self {
        Self::Number(0)
    }
}

impl RuntimeInfo {
    /// Reads the map `info` of a response. Missing fields get default values.
    #[must_use]
    pub fn of(info: &HashMap<String, String>) -> Self {
        parse(info).unwrap_or_default()
    }
}

/// Reads the map `info` of a response as any type. `None` if it is missing or has another form.
#[must_use]
pub fn parse<T: DeserializeOwned>(info: &HashMap<String, String>) -> Option<T> {
    let text = info.get("info")?;
    serde_json::from_str(text).inspect_err(|error| tracing::debug!(%error, "a runtime reports unknown JSON")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_parts_have_default_values() {
        let info = |text: &str| RuntimeInfo::of(&[("info".to_owned(), text.to_owned())].into());
        let full = info(
            r#"{"sandboxID":"a","pid":7,"image":"pause:3.9","runtimeOptions":null,"runtimeSpec":{"ociVersion":"1.0.2",
            "hostname":"web","process":{"user":{"uid":0},"args":["nginx","-g"],"env":["A=b"],"capabilities":
            {"bounding":["CAP_CHOWN"]}},"mounts":[{"destination":"/proc","type":"proc","source":"proc"}]}}"#,
        );
        let spec = full.spec.unwrap();
        assert_eq!((full.pid, full.image.as_str(), spec.hostname.as_str()), (7, "pause:3.9", "web"));
        assert_eq!((spec.process.args.len(), spec.process.env.len()), (2, 1));
        assert_eq!(spec.process.capabilities.bounding, ["CAP_CHOWN"]);
        assert!(!spec.process.terminal);
        for text in ["{}", r#"{"pid":0,"runtimeSpec":null}"#, "", "[]"] {
            let empty = info(text);
            assert!(empty.pid == 0 && empty.spec.is_none(), "{text}");
        }
        assert_eq!(RuntimeInfo::of(&HashMap::new()).pid, 0);
    }
}
