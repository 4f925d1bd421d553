//! Requests of the probe to a daemon, with bollard. Each request has its own connection, which limits the cost of the response.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, ContainerStatsResponse, ContainerSummary, EventMessage, ImageInspect};
use bollard::query_parameters::{EventsOptions, InspectImageOptions, ListContainersOptions, StatsOptions};
use bollard::{API_DEFAULT_VERSION, BollardRequest, Docker};
use futures_util::future::select_ok;
use futures_util::stream::BoxStream;
use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::{Request, Response};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use topology::{ContainerId, ImageId};

use super::endpoint::DockerEndpoint;
use super::event;
use super::exchange::{connect, error_message, send};
use super::response_limits::ResponseLimits;

/// [`without_unknown`] searches for unknown values down to this depth of a response. In a list of containers, the type of a port has this
/// depth.
const UNKNOWN_DEPTH_MAX: usize = 4;

/// A client of one daemon.
#[derive(Clone, Debug)]
pub(super) struct DaemonClient {
    docker: Docker,
    /// Whether a response had podman's header. It is stored here, because bollard does not return the headers.
    is_podman: Arc<AtomicBool>,
}

impl DaemonClient {
    /// `user` is the ID of the user who runs the daemon; `None` if root runs it.
    pub(super) fn new(endpoint: DockerEndpoint, user: Option<u32>) -> Result<Self, Error> {
        let limits = ResponseLimits::new(user);
        let is_podman = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_podman);
        let transport = move |request: BollardRequest| {
            let endpoint = endpoint.clone();
            let limits = limits.clone();
            let is_podman = Arc::clone(&seen);
            async move {
                let stream = limits.apply(connect(&endpoint, user).await?);
                // All requests of the probe only read, so they have no body.
                let response = send(stream, Request::get(unversioned_path(&request)).body(Full::default())?).await?;
                if response.headers().contains_key("libpod-api-version") {
                    is_podman.store(true, Ordering::Relaxed);
                }
                successful(response).await
            }
        };
        // The callers have their own time limits.
        let docker =
            Docker::connect_with_custom_transport(transport, Some("http://docker"), u64::MAX, API_DEFAULT_VERSION)?;
        Ok(Self { docker, is_podman })
    }

    /// Checks that the daemon responds. Returns whether it is podman; `None` if a proxy refuses the request. Some proxies do not even
    /// respond to a ping. So if there is no response after `patience`, this method also requests a short list of containers, and the first
    /// response counts.
    pub(super) async fn ping(&self, patience: Duration) -> Result<Option<bool>, Error> {
        let ping = self.docker.ping().map_ok(drop);
        let list = async {
            sleep(patience).await;
            let short = ListContainersOptions { limit: Some(1), ..ListContainersOptions::default() };
            self.docker.list_containers(Some(short)).await.map(drop)
        };
        let decide = |response| match response {
            Ok(()) | Err(Error::JsonDataError { .. }) => Ok(Ok(Some(self.is_podman.load(Ordering::Relaxed)))),
            Err(Error::DockerResponseServerError { status_code: 400..=499, .. }) => Ok(Ok(None)),
            // No connection.
            Err(error @ Error::IOError { .. }) => Ok(Err(error)),
            Err(error) => Err(error),
        };
        let (response, _) = select_ok([ping.map(decide).boxed(), list.map(decide).boxed()]).await?;
        response
    }

    /// All containers.
    pub(super) async fn list(&self) -> Result<Vec<ContainerSummary>, Error> {
        let all = ListContainersOptions { all: true, ..ListContainersOptions::default() };
        without_unknown(self.docker.list_containers(Some(all)).await)
    }

    pub(super) async fn container(&self, id: &ContainerId) -> Result<ContainerInspectResponse, Error> {
        without_unknown(self.docker.inspect_container(id.as_str(), None).await)
    }

    pub(super) async fn image(&self, id: &ImageId) -> Result<ImageInspect, Error> {
        without_unknown(self.docker.inspect_image(id.as_str(), None::<InspectImageOptions>).await)
    }

    /// The events that the probe uses, beginning at `since` (time since 1970). `patience` is the time limit for the start of the response,
    /// in whole seconds. An event that bollard does not know ends the stream.
    pub(super) fn events(
        &self,
        since: Duration,
        patience: Duration,
    ) -> BoxStream<'static, Result<EventMessage, Error>> {
        let since = Some(since.as_secs().to_string());
        let options = EventsOptions { since, filters: Some(event::filter()), ..EventsOptions::default() };
        self.docker.clone().with_timeout(patience).events(Some(options)).boxed()
    }

    /// Samples of the CPU and memory use of a container. `patience` is as for [`Self::events`].
    pub(super) fn stats(
        &self,
        id: &ContainerId,
        patience: Duration,
    ) -> BoxStream<'static, Result<ContainerStatsResponse, Error>> {
        self.docker.clone().with_timeout(patience).stats(id.as_str(), Some(StatsOptions::default())).boxed()
    }
}

/// The response of Docker to a `GET` request, or a text for people. For parts of the API whose types differ between versions.
pub(crate) async fn get_json(endpoint: &DockerEndpoint, path: &str) -> Result<Value, String> {
    const TIMEOUT: Duration = Duration::from_secs(20);
    const BYTES_MAX: usize = 32 << 20;
    let request = async {
        let response = send(connect(endpoint, None).await?, Request::get(path).body(Full::default())?).await?;
        successful(response).await
    };
    let read = async {
        let body = request.await.map_err(|error| error.to_string())?.into_body();
        let bytes = http1::read(body, BYTES_MAX).await.map_err(|error| error.to_string())?;
        serde_json::from_slice(&bytes).map_err(|error| error.to_string())
    };
    timeout(TIMEOUT, read).await.unwrap_or_else(|_| Err("Docker does not respond".to_owned()))
}

/// The path and query of a request, without the version of the API that bollard puts first. A daemon refuses a version that is newer than
/// its own or too old, and responds to a request without one in its own version.
pub fn unversioned_path(request: &BollardRequest) -> &str {
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    path.strip_prefix(&format!("/v{API_DEFAULT_VERSION}")).unwrap_or(path)
}

/// Returns the response if its status is a success. Otherwise, returns an error with a short message. Without this, the message would be
/// the whole response, for example the web page of a proxy.
async fn successful(response: Response<Incoming>) -> Result<Response<Incoming>, Error> {
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let message = error_message(response.into_body()).await;
    Err(Error::DockerResponseServerError { status_code: status.as_u16(), message })
}

/// Leaves out the values that bollard does not know, such as podman's state `initialized`. Without this, one unknown value in one container
/// would make the whole list unreadable.
///
/// # Errors
/// The error of `response`, if nothing of the response is readable.
pub fn without_unknown<T: DeserializeOwned>(response: Result<T, Error>) -> Result<T, Error> {
    let Err(Error::JsonDataError { contents, .. }) = &response else { return response };
    let is_known = |response: &Value| T::deserialize(response).is_ok();
    match known_part(serde_json::from_str(contents)?, UNKNOWN_DEPTH_MAX, &is_known) {
        Some(known) => Ok(serde_json::from_value(known)?),
        None => response,
    }
}

/// The part of `value` for which `is_known` is true; `None` if nothing is left. Values below `depth` are kept or left out as a whole.
fn known_part(value: Value, depth: usize, is_known: &dyn Fn(&Value) -> bool) -> Option<Value> {
    if is_known(&value) {
        return Some(value);
    }
    let depth = depth.checked_sub(1)?;
    let part = match value {
        Value::Array(items) => {
            let is_known = |item: &Value| is_known(&json!([item]));
            items.into_iter().filter_map(|item| known_part(item, depth, &is_known)).collect()
        }
        Value::Object(fields) => {
            let part = |(name, value): (String, Value)| {
                let value = known_part(value, depth, &|value| is_known(&json!({ name.as_str(): value })))?;
                Some((name, value))
            };
            fields.into_iter().filter_map(part).collect()
        }
        _ => return None,
    };
    is_known(&part).then_some(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of a request that the daemon responds with `text`.
    fn read<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
        let unreadable = |error: serde_json::Error| Error::JsonDataError {
            message: error.to_string(),
            contents: text.to_owned(),
            column: error.column(),
        };
        without_unknown(serde_json::from_str(text).map_err(unreadable))
    }

    #[test]
    fn only_the_unknown_values_of_a_response_are_left_out() {
        let list = r#"[
            {"Id":"a","State":"running"},
            {"Id":"b","State":"initialized","Status":"Initialized"},
            {"Id":"c","Ports":[{"PrivatePort":1,"Type":"icmp"},{"PrivatePort":2,"Type":"tcp"}]},
            7
        ]"#;
        let list: Vec<ContainerSummary> = read(list).expect("a list");
        let ids: Vec<_> = list.iter().filter_map(|container| container.id.as_deref()).collect();
        assert_eq!(ids, ["a", "b", "c"]);
        assert!(list[0].state.is_some() && list[1].state.is_none() && list[1].status.is_some(), "{list:?}");
        assert_eq!(list[2].ports.iter().flatten().map(|port| port.private_port).collect::<Vec<_>>(), [2]);

        let container = r#"{"Id":"a","State":{"Status":"initialized","ExitCode":3},"HostConfig":{"NetworkMode":"none","Isolation":"?"},
            "GraphDriver":{"Name":"vfs","Data":null}}"#;
        let container: ContainerInspectResponse = read(container).expect("a container");
        assert_eq!(container.state.and_then(|state| state.exit_code), Some(3));
        assert_eq!(container.host_config.and_then(|config| config.network_mode).as_deref(), Some("none"));
        assert!(read::<Vec<ContainerSummary>>("[{").is_err());
        assert!(read::<Vec<ContainerSummary>>("7").is_err());
    }
}
