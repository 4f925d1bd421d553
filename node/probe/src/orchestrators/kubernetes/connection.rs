//! The credentials for the API server, and all requests other than watches.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kube::api::{DeleteParams, GetParams, Patch, PatchParams};
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube::core::Request;
use kube::{Client, Config};
use serde_json::{Value, json};
use tokio::time::timeout;
use topology::ClusterId;

use crate::orchestrators::text;

/// Kubernetes mounts the token of a pod's service account here.
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// Replaces the errors of `kube` that can quote a token, because all peers get the status of a source.
const BAD_CREDENTIALS: &str = "the kubeconfig is invalid: `kubectl --kubeconfig FILE get nodes` says why";

/// Time limit of a request, and of each page of a list.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// How this peer reaches the API server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Connection {
    /// With the service account of its pod.
    ServiceAccount,
    /// With the current context of this file.
    Kubeconfig(PathBuf),
}

/// Why the API server has not made a change. The texts are for people.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The object does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The API server has refused the request.
    #[error("{0}")]
    Refused(String),
    /// The API server cannot be reached.
    #[error("{0}")]
    Unavailable(String),
}

/// Why a request has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    /// The HTTP status. `None` without a response.
    pub(super) code: Option<u16>,
    pub(super) text: String,
}

impl Connection {
    /// The given file, or else the service account if this peer has one. `$KUBECONFIG` does not count, because it usually has the
    /// permissions of a person.
    #[must_use]
    pub fn find(kubeconfig: Option<PathBuf>) -> Option<Self> {
        kubeconfig.map(Self::Kubeconfig).or_else(|| Path::new(TOKEN).exists().then_some(Self::ServiceAccount))
    }

    /// Returns a client and the ID of its cluster, or a text for people.
    pub(super) async fn open(&self) -> Result<(Client, ClusterId), String> {
        let client = self.client().await?;
        let namespace =
            send(&client, Request::new("/api/v1/namespaces").get("kube-system", &GetParams::default())).await;
        let namespace = namespace.map_err(|failure| failure.explained("the namespace kube-system"))?;
        Ok((client, ClusterId::new(text(&namespace["metadata"]["uid"])).map_err(|error| error.to_string())?))
    }

    async fn client(&self) -> Result<Client, String> {
        let config = match self {
            Self::ServiceAccount => {
                Config::incluster().map_err(|error| format!("cannot use the service account: {error}"))
            }
            Self::Kubeconfig(path) => {
                let read = async {
                    Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, &KubeConfigOptions::default()).await
                };
                read.await.map_err(|error| match error {
                    KubeconfigError::ReadConfig(error, _) => format!("cannot read {}: {error}", path.display()),
                    _ => BAD_CREDENTIALS.to_owned(),
                })
            }
        };
        let mut config = config?;
        config.default_retry = false;
        Client::try_from(config).map_err(|_| BAD_CREDENTIALS.to_owned())
    }

    /// Sets the replicas of a workload, through its subresource `scale`. `resource` is `deployments` or `statefulsets`.
    ///
    /// # Errors
    /// [`ControlError`]
    pub async fn scale(
        &self,
        cluster: &str,
        resource: &str,
        namespace: &str,
        name: &str,
        replicas: u32,
    ) -> Result<(), ControlError> {
        let patch = Patch::Merge(json!({ "spec": { "replicas": replicas } }));
        let all = Request::new(format!("/apis/apps/v1/namespaces/{namespace}/{resource}"));
        self.change(cluster, all.patch_subresource("scale", name, &PatchParams::default(), &patch)).await
    }

    /// Deletes a pod, with its own grace period.
    ///
    /// # Errors
    /// [`ControlError`]
    pub async fn delete_pod(&self, cluster: &str, namespace: &str, name: &str) -> Result<(), ControlError> {
        self.change(
            cluster,
            Request::new(format!("/api/v1/namespaces/{namespace}/pods")).delete(name, &DeleteParams::default()),
        )
        .await
    }

    /// Sends a request, if `cluster` is the ID of this cluster.
    async fn change(&self, cluster: &str, request: Built) -> Result<(), ControlError> {
        let (client, own) = self.open().await.map_err(ControlError::Unavailable)?;
        if own.as_str() != cluster {
            return Err(ControlError::NotFound("this peer belongs to another Kubernetes cluster".to_owned()));
        }
        send(&client, request).await.map(drop).map_err(|Failure { code, text }| match code {
            None => ControlError::Unavailable(format!("cannot reach the API server: {text}")),
            Some(404) => ControlError::NotFound(text),
            Some(403) => {
                ControlError::Refused(format!("{text}; scope needs the ClusterRole scope-controls, which its Helm chart creates with `--set controls=true`"))
            }
            Some(_) => ControlError::Refused(text),
        })
    }
}

/// A request, as the builders of `kube` return it.
type Built = Result<http::Request<Vec<u8>>, kube::core::request::Error>;

pub(super) async fn send(client: &Client, request: Built) -> Result<Value, Failure> {
    let response = timeout(REQUEST_TIMEOUT, client.request(request.map_err(kube::Error::BuildRequest)?)).await;
    Ok(response.map_err(|_| Failure::silent())??)
}

impl Failure {
    pub(super) fn silent() -> Self {
        Self { code: None, text: "it does not respond".to_owned() }
    }

    /// A text for people. `wanted` is what the request has asked for.
    pub(super) fn explained(&self, wanted: &str) -> String {
        match self.code {
            Some(401) => "the API server refuses the credentials".to_owned(),
            Some(403) => format!("no permission to read {wanted}: add them to the ClusterRole of scope"),
            Some(404) => format!("the API server does not have {wanted}"),
            Some(code) => format!("the API server responds with the status {code}"),
            None => format!("cannot reach the API server: {}", self.text),
        }
    }
}

impl From<kube::Error> for Failure {
    fn from(error: kube::Error) -> Self {
        let first: &dyn std::error::Error = &error;
        match &error {
            kube::Error::Api(status) => Self { code: Some(status.code), text: status.message.clone() },
            kube::Error::Auth(_) => Self { code: None, text: BAD_CREDENTIALS.to_owned() },
            _ => Self {
                code: None,
                text: std::iter::successors(Some(first), |error| error.source()).last().unwrap_or(first).to_string(),
            },
        }
    }
}
