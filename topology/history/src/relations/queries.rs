//! Responds to the queries about one host. Indexes find the rows, and the cache has their newest counters.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::SocketAddr;

use rusqlite::{Connection, params};
use topology::cluster::HostEntry;
use topology::cluster::objects::ObjectSets;
use topology::{Cluster, Timestamp, ViewKind};

use super::inventory::is_tracked;
use super::observer::SETTLED_AFTER;
use super::open_ports::{FoundPort, open_ports};
use super::row::{Class, Row, RowKey, encode_end};
use super::schema::{MinorRows, deleted_until, sql_time};
use super::state::State;
use super::watch::{MINUTE_MS, hour_of};
use super::{
    Change, ChangeKind, End, EndKind, HostResponse, MissingRelation, NodeFinder, OpenPort, PortUser, PublishedUse,
    Reachable, SeenRelation, UnusedContainer, merge_changes, merge_missing, merge_relations,
};

/// A relation is usual if it was seen in this part of the watched hours of the last week.
const USUAL_PERCENT: u32 = 90;
const WEEK_HOURS: u32 = 7 * 24;

/// No relation is usual before the peer has watched for so many hours of the last week.
const WATCHED_HOURS_MIN: u32 = WEEK_HOURS / 2;

/// An hour counts as watched if the peer has run for nearly all of it. Otherwise it may have missed an hourly job.
const WATCHED_MINUTES_MIN: u32 = 45;

/// A usual relation is missing after this time without a connection, or after one and a half of its usual pauses.
const MISSING_AFTER_MS: u64 = 10 * MINUTE_MS;

/// Maximum number of relations that are checked for being missing.
const CANDIDATES_MAX: u32 = 20_000;

/// A container is unused only if the peer has watched for this part of the period.
const WATCHED_PERCENT_MIN: u64 = 90;

/// Maximum number of clients that are listed for a port.
const USERS_MAX: usize = 16;

/// Maximum number of containers that [`uncertain_problem`] names.
const UNCERTAIN_NAMED_MAX: usize = 4;

/// The sources of the responses.
pub(super) struct Queries<'a> {
    pub(super) file: &'a Connection,
    pub(super) state: &'a State,
    pub(super) rows_max: usize,
}

type Response<Row> = rusqlite::Result<HostResponse<Row>>;

impl Queries<'_> {
    pub(super) fn changes(&self, since: Timestamp, until: Timestamp) -> Response<Change> {
        let (mut changes, omitted) = self.state.log.between(self.file, (since, until), self.rows_max)?;
        let serials = self.serials(since, until);
        for relation in changes.iter_mut().filter_map(|change| change.relation.as_mut()) {
            let key = RowKey { relation: relation.key.clone(), is_incoming: relation.is_from_server };
            if let Some(row) = Row::find(self.file, &key)? {
                *relation = key.seen(&self.current(row).usage, &serials);
            }
        }
        Ok(self.response(merge_changes(changes), omitted, deleted_until(self.file, MinorRows::Excluded)?))
    }

    pub(super) fn new_outside(&self, since: Timestamp, until: Timestamp) -> Response<Change> {
        let condition = "is_new_outside AND class = ?1 AND first_seen BETWEEN ?2 AND ?3";
        let mut rows = Vec::new();
        let mut total = 0;
        for class in Class::ALL {
            let values = (class as u8, sql_time(since), sql_time(until));
            total += Row::count(self.file, condition, values)?;
            let newest = format!("{condition} ORDER BY first_seen DESC LIMIT {}", self.rows_max);
            rows.extend(Row::select(self.file, &newest, values)?);
        }
        // A flood gets only the room that the others leave.
        rows.sort_by_key(|row| (row.head.class.is_minor(), Reverse(row.usage.first_seen)));
        rows.truncate(self.rows_max);
        rows.sort_by_key(|row| Reverse(row.usage.first_seen));

        let serials = self.serials(since, until);
        let change = |row: Row| {
            let relation = self.seen(row, &serials);
            let at = relation.first_seen;
            let subject = relation.key.client.clone();
            Change { at, kind: ChangeKind::RelationNew, subject, detail: String::new(), relation: Some(relation) }
        };
        let omitted = total.saturating_sub(rows.len() as u64);
        Ok(self.response(
            rows.into_iter().map(change).collect(),
            omitted,
            deleted_until(self.file, MinorRows::Included)?,
        ))
    }

    pub(super) fn missing(&self, now: Timestamp, cluster: &Cluster) -> Response<MissingRelation> {
        let watch = &self.state.watch;
        let week = watch.serials(hour_of(now).saturating_sub(WEEK_HOURS)..hour_of(now), WATCHED_MINUTES_MIN);
        let hours = week.len() as u32;
        // Only watched time counts as silence.
        let watched_until = watch.time().map_or(Timestamp(0), |time| time.now.min(now));
        let is_missing = |Row { key, usage, .. }: &Row| {
            let silence = watched_until.0.saturating_sub(usage.counters.last_seen.max(watch.unbroken_since()).0);
            silence >= MISSING_AFTER_MS.max((usage.usual_pause_ms(now) / 2).saturating_mul(3))
                && 100 * usage.hours.count_of(&week) >= USUAL_PERCENT * hours
                // Nobody knows whether an outside client runs.
                && key.relation.client.kind != EndKind::Outside
                && !key.relation.client.is_several_clients()
        };
        let mut silent = Vec::new();
        if hours >= WATCHED_HOURS_MIN {
            let condition = "class = ? AND last_hour >= ? ORDER BY last_hour DESC LIMIT ?";
            let values = (Class::Regular as u8, hour_of(now).saturating_sub(WEEK_HOURS / 2), CANDIDATES_MAX);
            Row::for_each(self.file, condition, values, |row| {
                silent.extend(Some(self.current(row)).filter(is_missing));
            })?;
        }
        if !silent.is_empty() {
            let nodes = NodeFinder::new(cluster, ViewKind::Hosts);
            silent.retain(|row| nodes.runs(&row.key.relation.client) && nodes.runs(&row.key.relation.server));
        }
        let missing = silent.iter().map(|row| MissingRelation { relation: row.key.seen(&row.usage, &week), hours });
        let silent_since = silent.iter().map(|row| row.usage.counters.last_seen).min();
        let problem = silent_since.and_then(|since| self.state.loss_since(since));
        Ok(HostResponse {
            problem,
            ..self.response(merge_missing(missing.collect()), 0, deleted_until(self.file, MinorRows::Excluded)?)
        })
    }

    pub(super) fn ports(&self, since: Timestamp, host: Option<&HostEntry>, objects: &ObjectSets) -> Response<OpenPort> {
        let mut found = host.map(|host| open_ports(&host.graph)).unwrap_or_default();
        found.iter_mut().for_each(|port| port.add_entrances(objects));
        found.sort_by_key(|port| (Reverse(port.row.reachable), port.row.port, port.row.protocol));
        let omitted = found.len().saturating_sub(self.rows_max) as u64;
        let deleted_until = deleted_until(self.file, MinorRows::Included)?;
        let is_watched = self.known_since(deleted_until).is_some_and(|known_since| known_since <= since)
            && self.state.watch.time().is_some_and(|time| self.gap(since, time.now).is_none())
            && host.is_some_and(|host| host.graph.status.counts_every_end());
        let mut ports = Vec::new();
        for mut port in found.into_iter().take(self.rows_max) {
            let needed = self.add_users(&mut port.row, since)?;
            port.row.is_needlessly_published =
                is_watched && needed < PublishedUse::Network && self.knows_published_use(&port, since);
            if self.state.inventory.is_server(&port) || !port.row.users.is_empty() {
                ports.push(port.row);
            }
        }
        Ok(self.response(ports, omitted, deleted_until))
    }

    /// Whether a port is published to other machines, and its rows show all clients of the period.
    fn knows_published_use(&self, FoundPort { row, namespace_owner, .. }: &FoundPort<'_>, since: Timestamp) -> bool {
        row.reachable == Reachable::Network
            && row.published.iter().any(|at| !at.ip().is_loopback())
            && namespace_owner.is_some_and(|owner| PublishedUse::doubt(owner, row.protocol, row.port).is_none())
            && self.state.inventory.last_uses.get(&row.owner).is_some_and(|last| last.running_since <= since)
    }

    pub(super) fn unused(&self, since: Timestamp, host: Option<&HostEntry>) -> HostResponse<UnusedContainer> {
        let mut response = self.response(Vec::new(), 0, Timestamp(0));
        let (Some(host), Some(time)) = (host, self.state.watch.time()) else { return response };
        if let Some(problem) = self.unwatched(since, time.now) {
            // If the table is younger than the period, `known_since` is the explanation.
            response.problem = (response.known_since <= since).then_some(problem);
            return response;
        }
        let graph = &host.graph;
        let servers = open_ports(graph).into_iter().filter(|port| self.state.inventory.is_server(port));
        let ports: Vec<OpenPort> = servers.map(|port| port.row).collect();
        let owners = graph.namespace_owners();
        // Other containers need its network namespace.
        let shared: BTreeSet<_> =
            owners.iter().filter(|(container, owner)| container.id != owner.id).map(|(_, owner)| &owner.id).collect();
        let running = owners
            .iter()
            .map(|(container, _)| *container)
            .filter(|container| is_tracked(container) && !shared.contains(&container.id));
        let mut uncertain = Vec::new();
        let unused = running.filter_map(|container| {
            let subject = End::of_container(graph.name(), container);
            let last = self.state.inventory.last_uses.get(&subject)?;
            let memory_kib = host.metrics.container(&container.id, |block| &block.memory_kib).next_back();
            let is_idle = last.running_since <= since && last.incoming.is_none_or(|at| at < since);
            let mut own_ports = ports.iter().filter(|port| port.owner == subject);
            let listens = own_ports.clone().next().is_some();
            let blind_spot = || {
                let port = own_ports.find(|port| port.blind_spot.is_some() && port.reachable > Reachable::Container);
                let port = port.map(|port| format!("{}/{}", port.port, port.protocol.as_str()));
                graph.shared_unix_socket(container).map(str::to_owned).or(port)
            };
            if let Some(socket) = is_idle.then(blind_spot).flatten() {
                uncertain.push(format!("{} ({socket})", container.name));
                return None;
            }
            is_idle.then(|| UnusedContainer {
                listens,
                subject,
                id: container.id.clone(),
                name: container.name.clone(),
                image: container.image.clone(),
                last_used: last.incoming,
                last_outgoing: last.outgoing,
                memory_bytes: memory_kib.map(|(_, kib)| kib.saturating_mul(1024)),
            })
        });
        let mut unused: Vec<_> = unused.collect();
        unused.sort_by_key(|container| (Reverse(container.memory_bytes), container.name.clone()));
        let problem = self.state.loss_since(since).filter(|_| !unused.is_empty());
        let problem = problem.into_iter().chain(uncertain_problem(&uncertain)).reduce(|a, b| format!("{a}; {b}"));
        HostResponse { problem, ..self.response(unused, 0, Timestamp(0)) }
    }

    pub(super) fn relations(&self, since: Timestamp, now: Timestamp) -> Response<SeenRelation> {
        let serials = self.serials(since, now);
        let condition = "class = ?1 AND last_hour >= ?2";
        let mut relations = Vec::new();
        let mut omitted = 0;
        for class in Class::ALL {
            // A relation within this host has two rows.
            let limit = 2 * self.rows_max.saturating_sub(relations.len());
            let values = (class as u8, hour_of(since));
            let rows = Row::select(self.file, &format!("{condition} ORDER BY last_hour DESC LIMIT {limit}"), values)?;
            omitted += Row::count(self.file, condition, values)?.saturating_sub(rows.len() as u64);
            let rows = rows.into_iter().filter(|row| !row.key.relation.client.is_several_clients());
            relations.extend(rows.map(|row| self.seen(row, &serials)).filter(|relation| relation.last_seen >= since));
            relations = merge_relations(relations);
        }
        let mut response = self.response(relations, omitted, deleted_until(self.file, MinorRows::Included)?);
        response.problem = self.gap(since, now).filter(|_| response.known_since <= since);
        Ok(response)
    }

    /// A text for people, if relations of a period can be missing although the table is old enough.
    fn gap(&self, since: Timestamp, now: Timestamp) -> Option<String> {
        let is_starting = self.state.watch.time().is_none_or(|time| time.uptime < SETTLED_AFTER);
        let starting = || "scope has just started, and has not identified all clients yet".to_owned();
        self.unwatched(since, now).or_else(|| self.state.loss_since(since)).or_else(|| is_starting.then(starting))
    }

    /// A text for people, if this peer has not run for too much of a period.
    fn unwatched(&self, since: Timestamp, now: Timestamp) -> Option<String> {
        let percent = self.state.watch.percent(since, now);
        (percent < WATCHED_PERCENT_MIN)
            .then(|| format!("scope has watched only {percent} % of this period; choose a shorter one"))
    }

    /// The time since which the table is complete, if rows until `deleted_until` may be missing.
    pub(super) fn known_since(&self, deleted_until: Timestamp) -> Option<Timestamp> {
        let known_since = self.state.inventory.first_start()?.max(deleted_until);
        let Some(time) = self.state.watch.time().filter(|time| time.now < known_since) else {
            return Some(known_since);
        };
        // The clock has been set back, so only the start of this run is certain.
        let run_start = time.now.0.saturating_sub(u64::try_from(time.uptime.as_millis()).unwrap_or(u64::MAX));
        Some(if deleted_until > time.now { time.now } else { Timestamp(run_start) })
    }

    /// Lists the most important clients of a port. The number of the others includes the whole hour of `since`. Returns where
    /// the clients need the port to be published.
    fn add_users(&self, port: &mut OpenPort, since: Timestamp) -> rusqlite::Result<PublishedUse> {
        let condition = "is_incoming AND local = ? AND protocol = ? AND port = ? AND class = ? AND last_hour >= ?";
        // The index does not order the rows of one hour, so more rows are read than listed.
        let newest = format!("{condition} ORDER BY last_hour DESC LIMIT {}", 4 * USERS_MAX);
        let owner = encode_end(&port.owner);
        let mut users = Vec::new();
        for class in Class::ALL {
            let values = params![owner, port.protocol.as_str(), port.port, class as u8, hour_of(since)];
            let rows = Row::select(self.file, &newest, values)?;
            if rows.len() == 4 * USERS_MAX {
                port.more_users += Row::count(self.file, condition, values)?.saturating_sub(rows.len() as u64);
            }
            users.extend(
                rows.into_iter().map(|row| self.current(row)).filter(|row| row.usage.counters.last_seen >= since),
            );
        }
        let uses = users.iter().map(|row| PublishedUse::of(&row.key.seen(&row.usage, &[])));
        // A client of many ports has port 0. If the translation was not seen, a client has the port of the host.
        let mut unlisted = port.more_users;
        for number in port.published.iter().map(SocketAddr::port).chain([0]).filter(|number| *number != port.port) {
            for class in Class::ALL {
                let values = params![owner, port.protocol.as_str(), number, class as u8, hour_of(since)];
                unlisted += Row::count(self.file, condition, values)?;
            }
        }
        let needed = if unlisted > 0 { Some(PublishedUse::Network) } else { uses.max() };
        users.sort_by_key(|row| (row.head.class.is_minor(), Reverse(row.usage.counters.last_seen)));
        port.more_users += users.len().saturating_sub(USERS_MAX) as u64;
        let user = |Row { key, usage, .. }| PortUser {
            client: key.relation.client,
            connections: usage.counters.connections,
            last_seen: usage.counters.last_seen,
        };
        port.users = users.into_iter().take(USERS_MAX).map(user).collect();
        port.users.sort_by_key(|user| Reverse(user.last_seen));
        Ok(needed.unwrap_or(PublishedUse::None))
    }

    /// The row with its newest usage.
    fn current(&self, row: Row) -> Row {
        Row { usage: self.state.cache.usage(&row.key).cloned().unwrap_or(row.usage), ..row }
    }

    fn seen(&self, row: Row, serials: &[u32]) -> SeenRelation {
        let row = self.current(row);
        row.key.seen(&row.usage, serials)
    }

    /// The serials of the hours of a period.
    fn serials(&self, since: Timestamp, until: Timestamp) -> Vec<u32> {
        self.state.watch.serials(hour_of(since)..hour_of(until).saturating_add(1), 0)
    }

    fn response<Row>(&self, mut rows: Vec<Row>, omitted: u64, deleted_until: Timestamp) -> HostResponse<Row> {
        let omitted = omitted + rows.len().saturating_sub(self.rows_max) as u64;
        rows.truncate(self.rows_max);
        HostResponse { known_since: self.known_since(deleted_until).unwrap_or_default(), rows, omitted, problem: None }
    }
}

/// A text for people about the containers that had no client, but whose clients scope can miss.
fn uncertain_problem(containers: &[String]) -> Option<String> {
    let (named, others) = containers.split_at(containers.len().min(UNCERTAIN_NAMED_MAX));
    let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    let text = "scope can miss UDP and short connections over Unix sockets, so it cannot be sure whether anybody uses";
    (!named.is_empty()).then(|| format!("{text} {}{more}", named.join(", ")))
}
