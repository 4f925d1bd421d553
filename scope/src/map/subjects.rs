//! Resolves a name on the command line to a subject, such as a host or a workload, and writes a shared setting for it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use api::alerts::Origin;
use api::client::encoded;
use api::map::{NewSetting, Problems};
use api::peers::{MeshReport, PeerReport, ReportedLiveness};
use api::printable::escaped;
use api::sites::Sites;
use diagnosis::Problem;
use hyper::Method;
use node::probe::schedule::read_clocks;
use serde::de::DeserializeOwned;
use shared_settings::{Decision, Write};
use topology::HostId;
use topology::describe::names::{NameMatch, is_host_called};

use crate::args::ReachArgs;
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::note;

/// The result of [`Mesh::write`] for a setting of the operator.
pub(super) const ALL_HOSTS: &str = "all hosts";

/// What the peer on this host knows.
pub(super) struct Mesh {
    requests: HostRequests,
    pub(super) problems: Problems,
    pub(super) peers: Vec<PeerReport>,
}

/// The subject of a problem, or what can be under maintenance.
pub(super) struct Subject {
    pub(super) name: String,
    /// The hosts that it is on.
    pub(super) hosts: BTreeSet<HostId>,
}

impl Mesh {
    pub(super) async fn read(reach: &ReachArgs) -> Result<Self> {
        let requests = HostRequests::new(reach).await?;
        // A script can have started the peer a moment ago.
        let has_host = |report: &MeshReport| report.peers.iter().any(|peer| !peer.host.is_empty());
        let MeshReport { peers, .. } = get_when(&requests, "/api/peers", has_host).await?;
        let problems = requests.peer.get("/api/problems").await?;
        Ok(Self { requests, problems, peers })
    }

    /// Reads a document of the peer on this host.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        Ok(self.requests.peer.get(path).await?)
    }

    /// Like [`Self::get`], but waits some seconds for a document that is ready.
    pub(super) async fn get_when<T: DeserializeOwned>(&self, path: &str, is_ready: impl Fn(&T) -> bool) -> Result<T> {
        get_when(&self.requests, path, is_ready).await
    }

    /// Says how a setting that holds only on some hosts could hold on all, if there are others.
    pub(super) fn note_reach(&self, hosts: &str) {
        if hosts == ALL_HOSTS || self.peers.iter().filter(|peer| !peer.host.is_empty()).count() < 2 {
            return;
        }
        note(if self.requests.about.open_mesh {
            "a setting for all hosts needs a mesh with a secret: see `scope init`"
        } else {
            "for all hosts, add --key operator.key"
        });
    }

    /// Waits until no open problem is on a removed host, so that the next command shows the result. Gives up after some seconds.
    pub(super) async fn wait_until_removed(&self, host: &HostId) -> Result<()> {
        let is_on_host = |problem: &Problem| problem.hosts().any(|other| other == host);
        self.get_when("/api/problems", |all: &Problems| !all.problems.iter().any(is_on_host)).await.map(drop)
    }

    /// The worst open problem with this ID, reference, site or subject.
    pub(super) fn problem(&self, name: &str) -> Option<&Problem> {
        let all = || self.problems.problems.iter();
        let is_called =
            |problem: &&Problem| [&problem.id, &problem.reference, &problem.subject].contains(&&name.into());
        all().find(is_called).or_else(|| all().find(|problem| problem.sites.iter().any(|url| url == name)))
    }

    /// The subject that a name means: that of a problem or a silence, a host, a site, a project, or the workload of containers.
    pub(super) async fn subject(&self, name: &str) -> Result<Subject> {
        let mut found = self.candidates(name).await?;
        let project = name.trim_end_matches('/');
        let is_in_project = |it: &Subject| it.name.split(['/', '@']).next() == Some(project) && it.name != project;
        if found.iter().any(|subject| subject.name == name) {
            found.retain(|subject| subject.name == name);
        } else if found.iter().all(is_in_project) {
            found.iter_mut().for_each(|subject| project.clone_into(&mut subject.name));
        }
        let names: BTreeSet<String> = found.iter().map(|subject| subject.name.clone()).collect();
        match &Vec::from_iter(names)[..] {
            [] => bail!(
                "no problem, workload, project, site or host is called {name}; see `scope problems` and `scope ps`"
            ),
            [name] => Ok(Subject { name: name.clone(), hosts: found.into_iter().flat_map(|it| it.hosts).collect() }),
            several => bail!("{name} is ambiguous: choose one of {}", escaped(&several.join(", "))),
        }
    }

    async fn candidates(&self, name: &str) -> Result<Vec<Subject>> {
        let on = |name: &str, host: Option<&HostId>| Subject {
            name: name.to_owned(),
            hosts: host.into_iter().cloned().collect(),
        };
        let peer = &self.requests.peer;
        let site = self.site(name).await?;
        if name.contains("://") && site.is_some() {
            return Ok(Vec::from_iter(site));
        }
        let matches: Vec<NameMatch> = peer.get(&format!("/api/containers?name={}&groups=1", encoded(name))).await?;
        let containers = matches.iter().flat_map(|found| &found.containers);
        let mut found = Vec::from_iter(containers.map(|container| on(&container.subject, Some(&container.host))));
        found.extend(self.hosts_called(name).map(|peer| on(&peer.host, Some(&peer.id))));
        // A removed container is only the subject of a problem or a silence.
        let as_rule = format!(" ({name})");
        let is_called =
            |subject: &str| subject == name || subject.rsplit('/').next() == Some(name) || subject.ends_with(&as_rule);
        let problems = self.problems.problems.iter().filter(|problem| is_called(&problem.subject));
        found.extend(problems.chain(self.problem(name)).map(Subject::of));
        let silences = self.problems.silences.iter().filter(|silence| is_called(&silence.subject));
        found.extend(silences.map(|silence| on(&silence.subject, silence.host.as_ref())));
        Ok(if found.is_empty() { Vec::from_iter(site) } else { found })
    }

    /// The site with this name or this URL. Notifications leave out the scheme.
    async fn site(&self, name: &str) -> Result<Option<Subject>> {
        let Sites { sites } = self.get("/api/sites").await?;
        let is_called = |url: &str| {
            let place = url.split_once("://").map_or(url, |(_, place)| place);
            [url, place].iter().any(|text| text.trim_end_matches('/') == name.trim_end_matches('/'))
        };
        // The URL of a site on the loopback interface ends in the name of its host.
        let own = self.peers.iter().find(|peer| peer.is_self).map(|peer| format!("#{}", peer.host));
        let is_own = |url: &str| own.as_ref().and_then(|own| url.strip_suffix(own)).is_some_and(is_called);
        let site = sites.iter().find(|it| it.name.as_deref() == Some(name) || is_called(&it.url) || is_own(&it.url));
        Ok(site.map(|site| {
            // The problem of a site is on the host of its workload, and otherwise on those that check it.
            let server = site.workload.as_ref().and_then(|workload| workload.host.as_ref());
            let checkers = self.peers.iter().filter(|peer| server.is_none() && site.hosts.contains(&peer.host));
            Subject { name: site.url.clone(), hosts: checkers.map(|peer| &peer.id).chain(server).cloned().collect() }
        }))
    }

    pub(super) fn hosts_called<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a PeerReport> {
        self.peers.iter().filter(move |peer| is_host_called(&peer.id, &peer.host, name))
    }

    /// Writes a setting for all hosts if that is allowed, and otherwise on each live host of the subject. Returns where it holds.
    pub(super) async fn write(&self, subject: &Subject, decision: Decision) -> Result<String> {
        let route = Write { at: read_clocks().at, subject: subject.name.clone(), decision }.route();
        let mut done = Vec::new();
        for peer in self.hosts_to_ask(&subject.hosts)? {
            let host = peer.id.as_str();
            let request = self.requests.signed_request(Method::POST, host, &route).await?;
            let response = self.requests.peer.json::<NewSetting>(request).await;
            if response.map_err(|error| self.requests.explain(host, error.into()))?.is_for_all_hosts {
                return Ok(ALL_HOSTS.to_owned());
            }
            done.push(peer.host.as_str());
        }
        Ok(done.join(", "))
    }

    /// The live ones of `hosts`. Any host takes a setting for all hosts, also one about a lost host.
    fn hosts_to_ask(&self, hosts: &BTreeSet<HostId>) -> Result<Vec<&PeerReport>> {
        let live = || self.peers.iter().filter(|peer| peer.life == ReportedLiveness::Live && !peer.host.is_empty());
        let mut asked = Vec::from_iter(live().filter(|peer| hosts.contains(&peer.id) && !self.requests.has_key()));
        // Other hosts are more likely to refuse, and then nothing should have changed.
        asked.sort_by_key(|peer| peer.is_self);
        if asked.is_empty() {
            let any = live().min_by_key(|peer| !peer.is_self);
            asked.push(any.context("this peer reaches no host; `scope status` says why")?);
        }
        Ok(asked)
    }
}

impl Subject {
    /// A check or an alert, with the hosts that have set it for themselves.
    pub(super) fn set_by(name: String, origins: &[Origin]) -> Self {
        let hosts = origins.iter().filter(|origin| !origin.is_flag).filter_map(|origin| origin.host.clone());
        Self { name, hosts: hosts.collect() }
    }

    pub(super) fn of(problem: &Problem) -> Self {
        Self { name: problem.subject.clone(), hosts: problem.hosts().cloned().collect() }
    }
}

/// Reads a document until it is ready, and returns the last one if that takes more than ten seconds.
async fn get_when<T: DeserializeOwned>(
    requests: &HostRequests,
    path: &str,
    is_ready: impl Fn(&T) -> bool,
) -> Result<T> {
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let document = requests.peer.get(path).await?;
        if is_ready(&document) || Instant::now() >= deadline {
            return Ok(document);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}
