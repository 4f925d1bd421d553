//! Finds the client reports that a server report can match.
//!
//! Sometimes a server cannot distinguish its clients. For example, many workers on one host connect to a database that
//! has one process per connection. The database sees all workers at the same address, so each server report can match
//! each client report. With 500 reports on each end, there are 250,000 pairs. Two measures keep this cheap. First,
//! similar server reports share one list of client reports. Second, there is a limit of [`PAIRS_MAX`] pairs for each
//! [`ReportMatchKey`]. A server report that would exceed the limit is paired with at most two client reports. This is
//! enough to mark its metrics as shared.

use std::net::IpAddr;
use std::rc::Rc;

use foldhash::{HashMap, HashMapExt as _};

use super::endpoint_numbering::EndpointNumber;
use super::report::{ClientOrigin, FlowReport, FlowReports, ReportMatchKey, ServerReport};

/// Limit on the number of pairs of a client's and a server's report, for each [`ReportMatchKey`]. A server report that would
/// exceed the limit still gets up to two client reports.
const PAIRS_MAX: usize = 1 << 16;

/// Maximum number of client reports to check for one server report after [`PAIRS_MAX`] is reached.
const LOOKS_MAX: usize = 16;

impl FlowReports<'_> {
    /// Finds the client reports that each server report can match.
    pub(super) fn join(&mut self) {
        let mut server_reports = std::mem::take(&mut self.server_reports);
        let mut matches = ReportMatcher::new(self, server_reports.len());
        for server_report in &mut server_reports {
            server_report.candidates = matches.of(server_report);
            server_report.is_of_one = self.is_of_one(server_report);
        }
        self.server_reports = server_reports;
    }
}

/// Server reports with the same key can match the same client reports.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct ReportGroupKey {
    slot: ReportMatchKey,
    named: u16,
    via: Option<IpAddr>,
    remote: IpAddr,
    container: Option<usize>,
}

/// Client reports that a server's end cannot distinguish.
#[derive(Default)]
struct ReportGroup {
    all: Rc<[usize]>,
    /// The reports in `all`, by the server that they lead to. Empty if all lead to the same server.
    by_server: HashMap<EndpointNumber, Rc<[usize]>>,
    /// Two reports that replace a long list: the first report, and the first report of another client.
    few: Rc<[usize]>,
}

impl ReportGroup {
    fn of(reports: &FlowReports<'_>, all: Vec<usize>) -> Self {
        let server = |index: &usize| reports.client_reports[*index].server.ident;
        let mut by_server: HashMap<EndpointNumber, Vec<usize>> = HashMap::default();
        if all.iter().any(|index| server(index) != server(&all[0])) {
            all.iter().for_each(|index| by_server.entry(server(index)).or_default().push(*index));
        }
        let client = |index: &usize| reports.client_reports[*index].client.ident;
        let first = all.first();
        let other = all.iter().find(|index| first.is_some_and(|first| client(index) != client(first)));
        Self {
            few: first.into_iter().chain(other).copied().collect(),
            by_server: by_server.into_iter().map(|(server, indexes)| (server, indexes.into())).collect(),
            all: all.into(),
        }
    }
}

/// Finds matching client reports, and remembers them for similar server reports.
struct ReportMatcher<'r, 'a> {
    reports: &'r FlowReports<'a>,
    slots: HashMap<ReportMatchKey, Vec<usize>>,
    alike: HashMap<ReportGroupKey, ReportGroup>,
    /// Number of pairs created and client reports checked so far. Pairs and checks count towards [`PAIRS_MAX`].
    spent: HashMap<ReportMatchKey, usize>,
}

impl<'r, 'a> ReportMatcher<'r, 'a> {
    fn new(reports: &'r FlowReports<'a>, server_reports: usize) -> Self {
        let alike = HashMap::with_capacity(server_reports);
        let spent = HashMap::with_capacity(server_reports);
        Self { reports, slots: reports.slots(), alike, spent }
    }

    /// Indexes of the client reports that a server's report can match.
    fn of(&mut self, server_report: &ServerReport<'a>) -> Rc<[usize]> {
        let key = server_report.flow.key;
        let Some(report) = &server_report.report else {
            let netns = Some(server_report.flow.netns);
            let server = server_report.host;
            let protocol = key.protocol;
            let port = key.port;
            let slot = ReportMatchKey { server, netns, protocol, port, from: ClientOrigin::Loopback };
            let like =
                ReportGroupKey { slot, named: port, via: None, remote: key.remote.to_canonical(), container: None };
            return self.shared(like, None, |_, _| true);
        };
        let from = match (report.client_container(), report.client.host) {
            (Some(container), _) => ClientOrigin::Container(container),
            (_, Some(host)) => ClientOrigin::Host(host),
            (_, None) => return Rc::default(),
        };
        let (netns, port) = report.edge.server_socket;
        let slot = ReportMatchKey { server: report.host, netns, protocol: report.edge.flow.protocol, port, from };
        let remote = report.edge.flow.remote.to_canonical();
        let via = report.flow.via.map(|via| via.ip());
        let like = ReportGroupKey { slot, named: report.named(), via, remote, container: report.server.container };
        self.shared(like, Some(report.server.ident), |reports, client_report| reports.may_match(client_report, report))
    }

    /// The client reports of a group. If some of these reports lead to exactly `server`, only these are returned. If
    /// the list would exceed [`PAIRS_MAX`], [`ReportGroup::few`] is returned instead.
    fn shared(
        &mut self,
        like: ReportGroupKey,
        server: Option<EndpointNumber>,
        may_be: impl Fn(&FlowReports<'a>, &FlowReport<'a>) -> bool,
    ) -> Rc<[usize]> {
        let spent = self.spent.get(&like.slot).copied().unwrap_or_default();
        let mut cost = 0;
        if !self.alike.contains_key(&like) {
            let most = if spent < PAIRS_MAX { usize::MAX } else { LOOKS_MAX };
            let some = self.places(like).take(most).inspect(|_| cost += 1);
            let all = some.filter(|index| may_be(self.reports, &self.reports.client_reports[*index])).collect();
            self.alike.insert(like, ReportGroup::of(self.reports, all));
        }
        let Some(alike) = self.alike.get(&like) else { return Rc::default() };
        let found = server.and_then(|server| alike.by_server.get(&server)).unwrap_or(&alike.all);
        let found = if spent + found.len() <= PAIRS_MAX || found.len() <= alike.few.len() { found } else { &alike.few };
        cost += found.len();
        self.spent.insert(like.slot, spent + cost);
        found.clone()
    }

    /// Client reports under all keys that fit the group.
    fn places(&self, like: ReportGroupKey) -> impl Iterator<Item = usize> {
        let ReportGroupKey { slot, named, .. } = like;
        let is_loopback = slot.from == ClientOrigin::Loopback;
        // If the client's host does not know the namespace, its report has the port inside the container, or the port
        // that the client connected to.
        let by_port = ReportMatchKey { netns: None, ..slot };
        let by_name = ReportMatchKey { port: named, ..by_port };
        let others = [(slot.netns.is_some() && !is_loopback, by_port), (named != slot.port && !is_loopback, by_name)];
        let others = others.into_iter().filter(|(is_one, _)| *is_one).map(|(_, slot)| slot);
        let slots = std::iter::once(slot).chain(others);
        slots.filter_map(|slot| self.slots.get(&slot)).flatten().copied()
    }
}
