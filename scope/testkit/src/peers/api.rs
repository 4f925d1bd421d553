//! Client of a peer's JSON API, and views in which tests find nodes by label instead of id.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use serde_json::Value;
use ureq::Agent;
use ureq::http::{Request, Response};

use crate::servers::tls::CertificateAuthority;
use crate::wait::wait_for;

/// Timeout of one request, long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum size of a response, in bytes.
const BODY_BYTES_MAX: u64 = 64 << 20;

/// The API of one peer, or of one tenant of a service.
#[derive(Clone)]
pub struct Api {
    agent: Agent,
    address: Ipv4Addr,
    /// URL of the web page, without a slash at its end.
    url: String,
    timeout: Duration,
    /// A token. On a connection without encryption, the peer refuses roles above `view`.
    token: Option<String>,
}

impl Api {
    pub fn at(address: Ipv4Addr) -> Self {
        Self::below(format!("http://{address}:4040"), address, None)
    }

    /// The API below `url`, on the machine with `address`. HTTPS needs the `authority` of the server's certificate.
    pub fn below(url: String, address: Ipv4Addr, authority: Option<&CertificateAuthority>) -> Self {
        let config = Agent::config_builder().http_status_as_error(false).proxy(None).build();
        let agent = match authority {
            Some(authority) => authority.agent(config),
            None => config.into(),
        };
        Self { agent, address, url, timeout: TIMEOUT, token: None }
    }

    /// Adds a token to all requests, if there is one.
    pub fn with_token(self, token: Option<String>) -> Self {
        Self { token, ..self }
    }

    /// Changes the timeout of each request.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// URL of the web page.
    pub fn url(&self) -> String {
        self.url.clone()
    }

    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// The value of the header `Authorization`. `None` without a token.
    pub fn authorization(&self) -> Option<String> {
        self.token.as_ref().map(|token| format!("Bearer {token}"))
    }

    /// Sends a request with an empty body, and reads the whole response.
    pub fn send(&self, method: &str, path: &str) -> Result<Response<String>, String> {
        let mut request = Request::builder().method(method).uri(format!("{}{path}", self.url));
        if let Some(authorization) = self.authorization() {
            request = request.header("Authorization", authorization);
        }
        let request = request.body(()).map_err(|error| error.to_string())?;
        let request = self.agent.configure_request(request).timeout_global(Some(self.timeout)).build();
        let (head, mut body) = self.agent.run(request).map_err(|error| error.to_string())?.into_parts();
        let body = body.with_config().limit(BODY_BYTES_MAX).read_to_string().map_err(|error| error.to_string())?;
        Ok(Response::from_parts(head, body))
    }

    /// Sends a GET request; returns status and body.
    pub fn get(&self, path: &str) -> Result<(u16, String), String> {
        self.send("GET", path).map(|response| (response.status().as_u16(), response.into_body()))
    }

    /// Sends a GET request; returns the JSON body. Any other status than 200 is an error.
    pub fn json(&self, path: &str) -> Result<Value, String> {
        match self.get(path)? {
            (200, body) => serde_json::from_str(&body).map_err(|error| format!("{path}: {error}")),
            (status, body) => Err(format!("{path}: {status}: {body}")),
        }
    }

    /// Reads the view of a topology with options, such as `processes?unconnected=hide`.
    pub fn view(&self, topology: &str) -> Result<View, String> {
        View::parse(&self.json(&format!("/api/topology/{topology}"))?)
    }

    /// Reads the details of the edge between two nodes of a topology, given by their ids.
    pub fn edge(&self, topology: &str, source: &str, target: &str) -> Result<Value, String> {
        self.json(&edge_path(topology, source, target))
    }

    /// Waits until `accept` returns `Ok` for the view, and returns that view.
    #[track_caller]
    pub fn wait_view(&self, topology: &str, mut accept: impl FnMut(&View) -> Result<(), String>) -> View {
        wait_for(&format!("the {topology} view"), || {
            let view = self.view(topology)?;
            accept(&view).map_err(|why| format!("{why}; {}", view.describe()))?;
            Ok(view)
        })
    }

    /// Reads the status of the source called `name`. If several hosts have such a source, returns the status from the first
    /// host.
    pub fn source(&self, name: &str) -> Result<Value, String> {
        self.find_source(name, |_| true)
    }

    /// Reads the status of the source called `name` on the host with the name `host`.
    pub fn source_of(&self, host: &str, name: &str) -> Result<Value, String> {
        self.find_source(name, |probe| probe["hostname"] == host)
    }

    fn find_source(&self, name: &str, of: impl Fn(&Value) -> bool) -> Result<Value, String> {
        let probes = self.json("/api/probes")?;
        probes
            .as_array()
            .into_iter()
            .flatten()
            .filter(|probe| of(probe))
            .flat_map(|probe| probe["sources"].as_array().into_iter().flatten())
            .find(|source| source["name"] == name)
            .cloned()
            .ok_or_else(|| format!("no source {name} in {probes}"))
    }

    /// Waits until the state of a source is one of `states`, and returns its status.
    #[track_caller]
    pub fn wait_source(&self, name: &str, states: &[&str]) -> Value {
        wait_for(&format!("the source {name} to be one of {states:?}"), || {
            let source = self.source(name)?;
            let state = source["state"].as_str().unwrap_or_default();
            if states.contains(&state) { Ok(source) } else { Err(source.to_string()) }
        })
    }
}

/// The nodes of a topology, by id.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub nodes: BTreeMap<String, Value>,
}

impl View {
    pub fn new(nodes: BTreeMap<String, Value>) -> Self {
        Self { nodes }
    }

    /// Reads a response of `/api/topology/{t}`.
    pub(crate) fn parse(response: &Value) -> Result<Self, String> {
        let nodes = response["nodes"].as_object().ok_or("no object of nodes")?;
        Ok(Self::new(nodes.iter().map(|(id, node)| (id.clone(), node.clone())).collect()))
    }

    /// The labels of all nodes except pseudo nodes.
    pub fn labels(&self) -> BTreeSet<&str> {
        self.nodes.values().filter(|node| node["pseudo"] != true).map(label).collect()
    }

    pub fn find(&self, wanted: &str) -> Result<&Value, String> {
        self.nodes.values().find(|node| label(node) == wanted).ok_or_else(|| format!("no node {wanted}"))
    }

    /// Checks that the view has nodes with all these labels.
    pub fn has(&self, wanted: &[&str]) -> Result<(), String> {
        wanted.iter().try_for_each(|label| self.find(label).map(|_| ()))
    }

    /// All edges as pairs of labels. If the target is not in the view, its id is used instead.
    pub fn edges(&self) -> BTreeSet<(&str, &str)> {
        let name = |id| self.nodes.get(id).map_or(id, label);
        self.nodes
            .values()
            .flat_map(|node| {
                let targets = node["adjacency"].as_array().into_iter().flatten();
                targets.filter_map(Value::as_str).map(move |id| (label(node), name(id)))
            })
            .collect()
    }

    /// The edges whose ends are both in `labels`.
    pub fn edges_among(&self, labels: &[&str]) -> BTreeSet<(&str, &str)> {
        let among = |label: &str| labels.contains(&label);
        self.edges().into_iter().filter(|(from, to)| among(from) && among(to)).collect()
    }

    /// Checks that the edges between the nodes in `labels` are exactly `wanted`.
    pub fn has_exactly(&self, labels: &[&str], wanted: &[(&str, &str)]) -> Result<(), String> {
        self.has(labels)?;
        let edges = self.edges_among(labels);
        if edges == wanted.iter().copied().collect() { Ok(()) } else { Err(format!("edges {edges:?}")) }
    }

    /// Labels and edges for a failure message, cut to 2,000 characters.
    fn describe(&self) -> String {
        let mut text = format!("{} nodes {:?}, edges {:?}", self.nodes.len(), self.labels(), self.edges());
        if let Some((cut, _)) = text.char_indices().nth(2000) {
            text.truncate(cut);
        }
        text
    }
}

pub fn label(node: &Value) -> &str {
    node["label"].as_str().unwrap_or_default()
}

/// The label of a node's parent in `topology`.
pub fn parent<'n>(node: &'n Value, topology: &str) -> Option<&'n str> {
    let parents = node["parents"].as_array()?;
    parents.iter().find(|parent| parent["topologyId"] == topology)?["label"].as_str()
}

pub(crate) fn edge_path(topology: &str, source: &str, target: &str) -> String {
    format!("/api/edge/{}/{}?topology={topology}", encoded(source), encoded(target))
}

/// Percent-encodes an id for use as one segment of a path.
pub fn encoded(id: &str) -> String {
    let byte = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    id.bytes().map(byte).collect()
}
