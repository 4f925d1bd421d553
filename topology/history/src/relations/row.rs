//! The rows of the table `relations`.

use std::net::IpAddr;

use rusqlite::{Connection, OptionalExtension as _, Params, params};
use topology::model::fact::Protocol;

use super::schema::{damaged, decode, encode, sql_time};
use super::usage::Usage;
use super::watch::hour_of;
use super::{End, EndKind, RelationKey, SeenRelation};

/// Identifies a row. A relation between two ends on this host has two rows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RowKey {
    pub(super) relation: RelationKey,
    /// Whether the server has seen the connections.
    pub(super) is_incoming: bool,
}

impl RowKey {
    /// The end that has seen the connections.
    pub(super) fn local(&self) -> &End {
        if self.is_incoming { &self.relation.server } else { &self.relation.client }
    }

    pub(super) fn remote(&self) -> &End {
        if self.is_incoming { &self.relation.client } else { &self.relation.server }
    }

    /// The relation as responses show it. `serials` are the hours of the query.
    pub(super) fn seen(&self, usage: &Usage, serials: &[u32]) -> SeenRelation {
        SeenRelation {
            key: self.relation.clone(),
            is_from_server: self.is_incoming,
            programs: usage.programs.clone(),
            addresses: usage.addresses.clone(),
            published_port: usage.published_port,
            first_seen: usage.first_seen,
            last_seen: usage.counters.last_seen,
            connections: usage.counters.connections,
            bytes_sent: usage.counters.bytes_sent,
            bytes_received: usage.counters.bytes_received,
            hours_seen: usage.hours.count_of(serials),
        }
    }
}

/// How important a relation is. The class decides which rows a full file deletes, and which rows a full response omits. The file
/// contains the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// The client is in the Internet. A public port can have millions of these.
    OutsideClient = 0,
    /// Its local end had too many new relations at that time, for example in a port scan.
    Flood = 1,
    /// The remote end is an outside address without a name: any server, or a client in a private network.
    Address = 2,
    /// Any other relation, in its first hours of use.
    Rare = 3,
    /// It was used in several hours.
    Regular = 4,
}

impl Class {
    /// The most important class comes first.
    pub(super) const ALL: [Self; 5] = [Self::Regular, Self::Rare, Self::Address, Self::Flood, Self::OutsideClient];

    /// The class of a new relation that is not part of a flood.
    pub(super) fn of(key: &RowKey) -> Self {
        let remote = key.remote();
        if remote.kind != EndKind::Outside || remote.is_other_addresses() {
            return Self::Rare;
        }
        let address = remote.name.parse().ok();
        match address {
            _ if key.is_incoming && !address.is_some_and(is_private) => Self::OutsideClient,
            Some(_) => Self::Address,
            None => Self::Rare,
        }
    }

    /// The class of a relation of this class that has been used so much.
    pub(super) fn after(self, usage: &Usage) -> Self {
        let hours_min = match self {
            Self::OutsideClient => return self,
            Self::Flood => 72,
            _ => 3,
        };
        if usage.hours.len() >= hours_min { Self::Regular } else { self }
    }

    /// Whether somebody can create any number of such rows.
    pub(super) fn is_minor(self) -> bool {
        matches!(self, Self::OutsideClient | Self::Flood)
    }

    /// For the order of deletion, a row counts as so much younger than it is. So minor rows never push out others.
    pub(super) fn lifetime_hours(self) -> i64 {
        match self {
            Self::OutsideClient | Self::Flood => -i64::from(u32::MAX),
            Self::Address => 0,
            Self::Rare => 30 * 24,
            Self::Regular => 90 * 24,
        }
    }
}

fn is_private(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) => address.is_private(),
        IpAddr::V6(address) => address.is_unique_local(),
    }
}

/// The columns of a relation besides its key and its usage.
#[derive(Clone, Copy, Debug)]
pub(super) struct RowHead {
    pub(super) id: i64,
    pub(super) class: Class,
    /// Whether the server is outside the cluster, and the relation has begun after the first start.
    pub(super) is_new_outside: bool,
}

/// A row.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) head: RowHead,
    pub(super) key: RowKey,
    pub(super) usage: Usage,
}

impl Row {
    pub(super) fn find(connection: &Connection, key: &RowKey) -> rusqlite::Result<Option<Self>> {
        let RelationKey { protocol, port, .. } = key.relation;
        let values =
            params![encode_end(key.local()), key.is_incoming, protocol.as_str(), port, encode_end(key.remote())];
        let sql = select("local = ? AND is_incoming = ? AND protocol = ? AND port = ? AND remote = ?");
        connection.prepare_cached(&sql)?.query_row(values, Self::read).optional()
    }

    /// The rows for an SQL condition, which must limit their number.
    pub(super) fn select(connection: &Connection, condition: &str, values: impl Params) -> rusqlite::Result<Vec<Self>> {
        connection.prepare_cached(&select(condition))?.query_map(values, Self::read)?.collect()
    }

    /// Visits the rows for an SQL condition, without keeping them in memory.
    pub(super) fn for_each(
        connection: &Connection,
        condition: &str,
        values: impl Params,
        mut visit: impl FnMut(Self),
    ) -> rusqlite::Result<()> {
        let mut query = connection.prepare_cached(&select(condition))?;
        query.query_map(values, Self::read)?.try_for_each(|row| row.map(&mut visit))
    }

    /// The number of rows for an SQL condition.
    pub(super) fn count(connection: &Connection, condition: &str, values: impl Params) -> rusqlite::Result<u64> {
        let mut query = connection.prepare_cached(&format!("SELECT count(*) FROM relations WHERE {condition}"))?;
        query.query_row(values, |row| row.get(0)).map(i64::cast_unsigned)
    }

    pub(super) fn write(connection: &Connection, head: RowHead, key: &RowKey, usage: &Usage) -> rusqlite::Result<()> {
        let sql = "INSERT OR REPLACE INTO relations VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)";
        connection.prepare_cached(sql)?.execute(params![
            head.id,
            encode_end(key.local()),
            key.is_incoming,
            key.relation.protocol.as_str(),
            key.relation.port,
            encode_end(key.remote()),
            head.class.after(usage) as u8,
            head.is_new_outside,
            sql_time(usage.first_seen),
            hour_of(usage.counters.last_seen),
            encode(usage),
        ])?;
        Ok(())
    }

    fn read(row: &rusqlite::Row<'_>) -> rusqlite::Result<Self> {
        let end = |column| decode(row, column).map(|(kind, name, project, host)| End { kind, name, project, host });
        let is_incoming: bool = row.get(2)?;
        let name: String = row.get(3)?;
        let number: i64 = row.get(6)?;
        let (client, server) = if is_incoming { (end(5)?, end(1)?) } else { (end(1)?, end(5)?) };
        let protocol = [Protocol::Tcp, Protocol::Udp, Protocol::Sctp, Protocol::Unix]
            .into_iter()
            .find(|protocol| protocol.as_str() == name);
        let port = row.get(4).map_err(|_| damaged())?;
        let relation = RelationKey { client, server, protocol: protocol.unwrap_or(Protocol::Other), port };
        let class = Class::ALL.into_iter().find(|class| *class as i64 == number).ok_or_else(damaged)?;
        let head = RowHead { id: row.get(0)?, class, is_new_outside: row.get(7)? };
        Ok(Self { head, key: RowKey { relation, is_incoming }, usage: decode(row, 8)? })
    }
}

fn select(condition: &str) -> String {
    let columns = "id, local, is_incoming, protocol, port, remote, class, is_new_outside, usage";
    format!("SELECT {columns} FROM relations WHERE {condition}")
}

/// The value of the columns `local` and `remote`.
pub(super) fn encode_end(end: &End) -> Vec<u8> {
    encode(&(end.kind, &end.name, &end.project, &end.host))
}
