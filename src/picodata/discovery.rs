//! Reads the topology of a cluster: the queries, and the conversion of their rows to a snapshot.
//!
//! Picodata does not have PostgreSQL's catalogue, and accepts no comment in a statement. Its own tables hold the
//! topology, and any instance can be queried, each for its own copy. One query returns all instances, so that they
//! are seen at a single moment. Another one returns the leader, and can be sent in the same round trip.
//!
//! | query | allowed for | decoded by |
//! | --- | --- | --- |
//! | [`INSTANCES`] | users who may read all tables | [`Discovery::push`] |
//! | [`INSTANCES_WITHOUT_MASTERS`] | anyone | the same, without the masters |
//! | [`INSTANCES_BRIEF`] | anyone | the same; for a server that lacks a column of the others |
//! | [`PEERS`] | anyone | [`read_peers`] |
//! | [`LEADER`] | anyone; plain PostgreSQL does not know it | [`Leader::decode`] |
//! | [`TIERS`] | administrators | [`decode_tier`] |
//! | [`SCHEMA`] | users who may read the tables | [`decode_schema`] |
//! | [`table`] | users who may read the table | [`Distribution::parse`](super::sharding::Distribution::parse) |

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value as Json;

use crate::error::{Error, ErrorKind, Result};
use crate::logging::Logger;
use crate::net::address::Address;
use crate::net::call::Call;
use crate::picodata::rights::Rights;
use crate::pool::driver::Session;
use crate::pool::driver::read_rows;
use crate::postgres::picodata::outcome::is_over_limit;
pub(super) use crate::postgres::picodata::tiers::literal;
use crate::postgres::session::PostgresSession;
use crate::topology::{Instance, InstanceState};
use crate::value::ValueRef;

/// All instances that accept connections with PostgreSQL's protocol, and what is known about them.
///
/// The addresses are joined by raft id, because an expelled instance keeps its row there. The
/// replicaset names the master.
pub(crate) const INSTANCES: &str = "\
SELECT i.uuid, i.raft_id, p.address, i.current_state, i.name, i.replicaset_uuid, i.tier, \
i.failure_domain, i.picodata_version, r.current_master_name \
FROM _pico_instance AS i \
JOIN _pico_replicaset AS r ON i.replicaset_name = r.name \
JOIN _pico_peer_address AS p ON i.raft_id = p.raft_id \
WHERE p.connection_type = 'pgproto'";

/// [`INSTANCES`] without its last column. A user who was granted only a program's own tables may read the instances
/// and their addresses, but not the replicasets.
pub(crate) const INSTANCES_WITHOUT_MASTERS: &str = "\
SELECT i.uuid, i.raft_id, p.address, i.current_state, i.name, i.replicaset_uuid, i.tier, \
i.failure_domain, i.picodata_version \
FROM _pico_instance AS i \
JOIN _pico_peer_address AS p ON i.raft_id = p.raft_id \
WHERE p.connection_type = 'pgproto'";

/// The first four columns of [`INSTANCES`], from tables and columns that every version has.
pub(crate) const INSTANCES_BRIEF: &str = "\
SELECT i.uuid, i.raft_id, p.address, i.current_state \
FROM _pico_peer_address AS p \
JOIN _pico_instance AS i ON p.raft_id = i.raft_id \
WHERE p.connection_type = 'pgproto'";

/// The addresses at which the instances reach each other.
const PEERS: &str =
    "SELECT raft_id, address FROM _pico_peer_address WHERE connection_type = 'iproto'";

/// The raft id of the leader, 0 if there is none.
///
/// `pico_raft_leader_uuid()` would return an error if there is no leader.
pub(crate) const LEADER: &str = "SELECT pico_raft_leader_id()";

/// The number of buckets of each tier.
pub(crate) const TIERS: &str = "SELECT name, bucket_count FROM _pico_tier";

/// Two numbers that differ after any change of a table: a new version is higher, and dropping
/// a table lowers the count.
pub(crate) const SCHEMA: &str =
    "SELECT count(*) AS tables, max(schema_version) AS version FROM _pico_table";

/// The limit for the number of instances, since rows may arrive without end.
pub(super) const MAX_INSTANCES: usize = 65_536;

/// Like [`read_rows`], also if the limits for the program's statements are too low for the size of the cluster.
pub(super) fn read_all(
    session: &mut dyn Session,
    query: &str,
    call: &Call<'_>,
    mut take: impl FnMut(&[ValueRef<'_>]),
) -> Result<()> {
    match read_rows(session, query, call, &mut take) {
        Err(error) if is_over_limit(&error) => {
            let query = format!("{query} OPTION (sql_motion_row_max = 0, sql_vdbe_opcode_max = 0)");
            read_rows(session, &query, call, take)
        }
        read => read,
    }
}

/// Returns the query for the distribution of a table's rows.
pub(crate) fn table(name: &str) -> String {
    let name = literal(name);
    format!("SELECT distribution, format FROM _pico_table WHERE name = {name}")
}

/// Returns the year and the number of a release such as `26.2.1-rc2`; zeros for what has another form.
pub(super) fn release(version: &str) -> (u32, u32) {
    let mut numbers = version.split('.').map(|part| part.parse().ok());
    let (year, number) = (numbers.next().flatten(), numbers.next().flatten());
    year.zip(number).unwrap_or_default()
}

/// The result of [`LEADER`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Leader {
    /// The raft id of the leader, if the cluster has one.
    pub(crate) raft_id: Option<u64>,
}

impl Leader {
    /// Decodes the row.
    pub(crate) fn decode(row: &[ValueRef<'_>]) -> Self {
        Leader {
            raft_id: row.first().and_then(raft_id).filter(|id| *id != 0),
        }
    }
}

/// Decodes a row of [`TIERS`]: the name of a tier and the number of its buckets.
pub(crate) fn decode_tier(row: &[ValueRef<'_>]) -> Option<(Arc<str>, u64)> {
    match row {
        [name, ValueRef::Int(count)] => Some((text(name)?.into(), u64::try_from(*count).ok()?)),
        _ => None,
    }
}

/// Decodes the row of [`SCHEMA`].
pub(crate) fn decode_schema(row: &[ValueRef<'_>]) -> Option<(i64, i64)> {
    match row {
        [ValueRef::Int(tables), ValueRef::Int(version)] => Some((*tables, *version)),
        _ => None,
    }
}

/// Collects the rows of [`INSTANCES`], [`INSTANCES_WITHOUT_MASTERS`] or [`INSTANCES_BRIEF`] for a snapshot.
///
/// A row that is not understood is left out and counted: one odd instance must not hide the others.
#[derive(Debug, Default)]
pub(crate) struct Discovery {
    leader: Leader,
    instances: Vec<Instance>,
    /// Whether the rows name no masters.
    lacks_masters: bool,
    skipped: usize,
}

impl Discovery {
    /// Begins with the result of [`LEADER`], if there is one.
    pub(crate) fn new(leader: Leader) -> Self {
        Discovery {
            leader,
            ..Discovery::default()
        }
    }

    /// Adds a row.
    pub(crate) fn push(&mut self, row: &[ValueRef<'_>]) {
        match self.decode(row) {
            Some(instance) if self.instances.len() < MAX_INSTANCES => self.instances.push(instance),
            _ => self.skipped += 1,
        }
    }

    /// Returns the number of rows that were left out.
    pub(crate) fn skipped(&self) -> usize {
        self.skipped
    }

    /// Returns the instances of the rows. Several may have the same address.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Protocol`] if no row was understood. A cluster that responds has at least the
    /// instance that was queried.
    pub(crate) fn finish(mut self) -> Result<Vec<Instance>> {
        if self.instances.is_empty() {
            return Err(Error::new(
                ErrorKind::Protocol,
                match self.skipped {
                    0 => "the cluster's tables name no instance with a pgproto address".to_owned(),
                    rows => format!("none of the {rows} rows of the topology is understood"),
                },
            ));
        }
        if self.lacks_masters {
            self.find_masters();
        }
        Ok(self.instances)
    }

    /// Makes an instance that is alone in its replicaset the master there.
    fn find_masters(&mut self) {
        let is_there = |instance: &&mut Instance| instance.state != InstanceState::Expelled;
        let mut alone: BTreeMap<Arc<str>, Option<Arc<str>>> = BTreeMap::new();
        for instance in self.instances.iter_mut().filter(is_there) {
            let uuid = Some(Arc::clone(&instance.uuid));
            let only = alone
                .entry(Arc::clone(&instance.replicaset))
                .or_insert(uuid.clone());
            if *only != uuid {
                *only = None;
            }
        }
        for instance in self.instances.iter_mut().filter(is_there) {
            let only = alone.get(&instance.replicaset).cloned().flatten();
            instance.is_master =
                !instance.replicaset.is_empty() && only.as_ref() == Some(&instance.uuid);
        }
    }

    fn decode(&mut self, row: &[ValueRef<'_>]) -> Option<Instance> {
        let (brief, more) = row.split_at_checked(4)?;
        let [uuid_value, raft_value, address, state] = brief else {
            return None;
        };
        let address = Address::parse(&text(address)?, None).ok()?.to_string();
        let mut instance = Instance::new(&uuid(uuid_value)?, &address, decode_state(state)?);
        instance.raft_id = raft_id(raft_value)?;
        let expelled = instance.state == InstanceState::Expelled;
        instance.is_leader = !expelled && self.leader.raft_id == Some(instance.raft_id);
        if let [name, replicaset, tier, domain, version, master @ ..] = more
            && master.len() <= 1
        {
            let shared = |value| text(value).map(Arc::from).unwrap_or_default();
            instance.name = shared(name);
            instance.replicaset = uuid(replicaset).unwrap_or_default();
            instance.tier = shared(tier);
            instance.failure_domain = decode_domain(domain);
            instance.version = shared(version);
            // An expelled instance keeps its name in the tables, and its successor gets the same name.
            if let Some(master) = master.first().and_then(text)
                && !expelled
                && !instance.name.is_empty()
            {
                instance.is_master = *master == *instance.name;
                instance.is_replica = !instance.is_master;
            }
            self.lacks_masters |= master.is_empty();
        } else if !more.is_empty() {
            return None;
        }
        Some(instance)
    }
}

pub(crate) fn text<'v>(value: &ValueRef<'v>) -> Option<Cow<'v, str>> {
    match value {
        ValueRef::Text(text) | ValueRef::Json(text) => Some(Cow::Borrowed(text)),
        ValueRef::Uuid(uuid) => Some(Cow::Owned(uuid.to_string())),
        _ => None,
    }
}

pub(super) fn uuid(value: &ValueRef<'_>) -> Option<Arc<str>> {
    let text = text(value)?;
    (!text.is_empty()).then(|| text.to_ascii_lowercase().into())
}

fn raft_id(value: &ValueRef<'_>) -> Option<u64> {
    match value {
        ValueRef::Int(id) => u64::try_from(*id).ok(),
        _ => None,
    }
}

/// Decodes a state, which comes with a number that counts how often the instance has entered it: `["Online",1]`, or
/// `{"Online":1}` in some versions.
pub(super) fn decode_state(value: &ValueRef<'_>) -> Option<InstanceState> {
    let text = text(value)?;
    let name = match serde_json::from_str::<Json>(&text) {
        Ok(Json::Array(parts)) => parts.first()?.as_str()?.to_owned(),
        Ok(Json::Object(parts)) => parts.keys().next()?.clone(),
        Ok(Json::String(name)) => name,
        Ok(_) => return None,
        Err(_) if text.bytes().all(|byte| byte.is_ascii_alphabetic()) => text.into_owned(),
        Err(_) => return None,
    };
    (!name.is_empty()).then(|| InstanceState::from_name(&name))
}

/// Decodes a failure domain, an object of names and values. Returns an empty one for anything else.
fn decode_domain(value: &ValueRef<'_>) -> BTreeMap<String, String> {
    let text = text(value).unwrap_or_default();
    if text == "{}" {
        return BTreeMap::new();
    }
    match serde_json::from_str(&text) {
        Ok(Json::Object(parts)) => parts
            .into_iter()
            .filter_map(|(name, value)| match value {
                Json::String(value) => Some((name, value)),
                _ => None,
            })
            .collect(),
        _ => BTreeMap::new(),
    }
}

/// Reads which raft leader an instance knows.
///
/// # Errors
///
/// The error that broke the connection.
pub(super) fn read_leader(session: &mut dyn Session, call: &Call<'_>) -> Result<Leader> {
    let mut leader = Leader::default();
    // Plain PostgreSQL does not know the functions, and a cluster without a quorum may refuse them.
    optional(read_rows(session, LEADER, call, |row| {
        leader = Leader::decode(row)
    }))?;
    Ok(leader)
}

/// Reads the addresses at which the instances reach each other, by raft id.
///
/// # Errors
///
/// The error that broke the connection.
pub(super) fn read_peers(
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<BTreeMap<u64, Address>> {
    let mut peers = BTreeMap::new();
    optional(read_all(session, PEERS, call, |row| {
        if let [id, address] = row
            && peers.len() < MAX_INSTANCES
        {
            let address = text(address).and_then(|address| Address::parse(&address, None).ok());
            peers.extend(raft_id(id).zip(address));
        }
    }))?;
    Ok(peers)
}

/// Reads the instances of the cluster from a server that knows this leader. Returns `None` if it is plain PostgreSQL, which has
/// no such tables.
///
/// # Errors
///
/// The error that broke the connection, or that of a server that does have the tables.
pub(super) fn discover(
    session: &mut dyn Session,
    leader: Leader,
    rights: &Rights,
    logger: &Logger,
    call: &Call<'_>,
) -> Result<Option<Vec<Instance>>> {
    let mut first = None;
    for query in [INSTANCES, INSTANCES_WITHOUT_MASTERS, INSTANCES_BRIEF] {
        let mut discovery = Discovery::new(leader);
        match rights.read(session, query, call, |row| discovery.push(row))? {
            None => {
                if discovery.skipped() > 0 {
                    logger.debug(format_args!(
                        "{} rows of the topology were not understood",
                        discovery.skipped()
                    ));
                }
                return discovery.finish().map(Some);
            }
            Some(error) => {
                first.get_or_insert(error);
            }
        }
    }
    match first {
        // 42P01 is "undefined_table". Picodata itself returns XX000 for all such errors.
        Some(error) if error.sqlstate() != Some("42P01") => Err(error),
        _ => Ok(None),
    }
}

/// Reports whether a PostgreSQL server has the tables of a topology, without causing an error
/// in its log if it has not.
///
/// # Errors
///
/// The error that broke the connection. If the server does not know the function, returns true, so that the
/// tables themselves are queried.
pub(crate) fn has_topology(session: &mut PostgresSession, call: &Call<'_>) -> Result<bool> {
    // The number of rows is the result, so the text can be run as it is, in one round trip.
    const QUESTION: &str = "SELECT 1 WHERE pg_catalog.to_regclass('_pico_instance') IS NOT NULL";
    match session.query_text(QUESTION, call) {
        Ok((_, rows)) => Ok(rows > 0),
        Err(failure) => optional(Err(failure.error)).map(|refused| refused.is_some()),
    }
}

/// Returns the error for the option `role`, if `user` cannot read which instances are masters.
pub(super) fn unknown_roles(user: &str) -> Error {
    let user = user.replace('"', "\"\"");
    let text = format!(
        "the option role needs the masters of the replicasets, which this user may not read; \
         as an administrator, run: GRANT READ ON TABLE _pico_replicaset TO \"{user}\""
    );
    Error::new(ErrorKind::Config, text)
}

/// Distinguishes an error that the server returned, which becomes a value, from an error of the connection.
pub(super) fn optional(result: Result<()>) -> Result<Option<Error>> {
    match result {
        Ok(()) => Ok(None),
        Err(error) if matches!(error.kind(), ErrorKind::Database | ErrorKind::Unsupported) => {
            Ok(Some(error))
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests;
