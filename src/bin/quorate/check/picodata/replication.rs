//! Finds replicas of Picodata that no longer follow their master.
//!
//! Such a replica stays online and calls itself healthy, and SQL has no view of replication. So the rows of each table are
//! counted on the masters and on the replicas (`read_preference`, from 26.1 on). Changes that keep the number of rows
//! go unnoticed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use quorate::{Connection, Instance, InstanceState, Outcome, Pool, Result};
use serde_json::Value as Json;

use crate::check::Report;
use crate::check::postgres::shortened;

pub(super) const ADVICE: &str = "look for applier errors in the logs of the replicas; do not restart or replace a master \
    before they are fixed";
const TABLES: &str = "SELECT name, distribution FROM _pico_table WHERE engine = 'memtx'";
/// Vinyl would read all rows to count them.
const UNCOUNTED: &str = "SELECT name FROM _pico_table WHERE engine = 'vinyl'";
/// How long a replica must keep another number of rows than its master, and the pause between two comparisons.
const PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(200);

pub(super) fn check(
    pool: &Pool,
    instances: &[Instance],
    time_limit: Duration,
    report: &mut Report,
) {
    // A count would wait for the instances that are offline, which are reported anyway.
    if instances
        .iter()
        .any(|one| one.state == InstanceState::Offline)
    {
        return report.skipped(
            "replicas",
            "they are not compared while an instance is offline",
        );
    }
    let online = || instances.iter().filter(|one| one.is_online());
    let replicas_of = |one: &Instance| {
        online()
            .filter(|other| other.replicaset == one.replicaset)
            .count()
            - 1
    };
    let mut tiers: BTreeSet<_> = online().map(|one| &*one.tier).collect();
    tiers.retain(|tier| {
        let of_tier = || online().filter(|one| *one.tier == **tier);
        let is_whole = of_tier().all(|one| replicas_of(one) > 0);
        if !is_whole && of_tier().any(|one| replicas_of(one) > 0) {
            let text = format!("the replicas of the tier {tier} are not compared, because one of its replicasets has no replica");
            report.warning("not-compared", "replicas", text, "");
        }
        is_whole
    });
    if tiers.is_empty() {
        return;
    }
    let reads = online().map(replicas_of).max().unwrap_or(1);
    let found = pool
        .within(time_limit)
        .acquire()
        .and_then(|mut connection| {
            connection.set_deadline(None);
            connection.set_timeout(Some(time_limit));
            let mut counter = Counter {
                connection,
                reads,
                refused: BTreeMap::new(),
            };
            let stale = stale_tables(&mut counter, &tiers)?;
            report_uncounted(counter, report)?;
            Ok(stale)
        });
    match found {
        Ok(tables) if tables.is_empty() => {}
        Ok(tables) => {
            let text = format!(
                "replicas do not follow their masters: for {} s they have had a different number of rows, or no answer, for {}",
                PATIENCE.as_secs(),
                shortened(tables.join(", "))
            );
            report.problem("replication", "cluster", text, ADVICE);
        }
        Err(error) => {
            let text = format!(
                "the replicas cannot be compared with their masters: {}",
                error.message()
            );
            report.warning("replication", "cluster", text, "");
        }
    }
}

/// Reports the tables whose rows were not counted.
fn report_uncounted(mut counter: Counter, report: &mut Report) -> Result<()> {
    if let Some(reason) = counter.refused.values().next() {
        let names: Vec<_> = counter.refused.keys().map(String::as_str).collect();
        let text = format!(
            "they are not compared for {}: {reason}",
            shortened(names.join(", "))
        );
        report.warning(
            "not-compared",
            "replicas",
            text,
            "this needs Picodata 26.1 without sql_preemption, and the privilege to read the tables",
        );
    }
    let rows = counter.connection.query(UNCOUNTED, ())?;
    let names: Vec<String> = rows.typed().collect::<Result<_>>()?;
    if !names.is_empty() {
        let names = shortened(names.join(", "));
        report.skipped(
            "replicas",
            format!("they are not compared for vinyl tables: {names}"),
        );
    }
    Ok(())
}

/// Global tables are copied by raft, and are not counted.
fn stale_tables(counter: &mut Counter, tiers: &BTreeSet<&str>) -> Result<Vec<String>> {
    let rows = counter.connection.query(TABLES, ())?;
    let tables: Vec<(String, String)> = rows.typed().collect::<Result<_>>()?;
    let sharded = tables.into_iter().filter(|(_, distribution)| {
        let distribution = serde_json::from_str(distribution).unwrap_or(Json::Null);
        distribution["ShardedImplicitly"][2]
            .as_str()
            .is_some_and(|tier| tiers.contains(tier))
    });
    let mut suspects = Vec::new();
    for (table, _) in sharded {
        let counts = counter.other_counts(&table)?;
        suspects.push((table, counts));
    }
    let start = Instant::now();
    loop {
        suspects.retain(|(_, counts)| !counts.is_empty());
        if suspects.is_empty() || start.elapsed() >= PATIENCE {
            return Ok(suspects.into_iter().map(|(table, _)| table).collect());
        }
        std::thread::sleep(PAUSE);
        for (table, counts) in &mut suspects {
            let found = counter.other_counts(table)?;
            // The number of a replica that only lags changes. That of a stopped one may give way to a refusal.
            *counts = match found.contains(&None) {
                true => found,
                false => &*counts & &found,
            };
        }
    }
}

struct Counter {
    /// One for all counts: instances differ in the replicas that they ask.
    connection: Connection,
    /// The number of reads that reach every replica: an instance asks those of a replicaset in turn.
    reads: usize,
    /// The tables that the server has refused to count, each with the reason.
    refused: BTreeMap<String, String>,
}

impl Counter {
    /// Returns the numbers of rows that replicas have and that the masters had neither just before nor just after. `None`
    /// stands for a refusal: vshard stops asking a replica whose replication has been broken for a while.
    fn other_counts(&mut self, table: &str) -> Result<BTreeSet<Option<i64>>> {
        let connection = &mut self.connection;
        let (name, table) = (table, table.replace('"', "\"\""));
        let mut count = |from: &str| {
            let sql = format!("SELECT count(*) FROM \"{table}\" OPTION (read_preference = {from})");
            connection
                .query_row::<(i64,)>(sql, ())
                .map(|(count,)| count)
        };
        let before = match count("leader") {
            // The user may not read the table, it is gone, or the server has no such option.
            Err(error) if error.outcome() == Outcome::Rejected => {
                self.refused
                    .insert(name.to_owned(), error.message().to_owned());
                return Ok(BTreeSet::new());
            }
            before => before?,
        };
        let mut counts = BTreeSet::new();
        for _ in 0..self.reads {
            match count("replica") {
                // Such a table is not replicated.
                Err(error) if error.message().ends_with("when querying unlogged tables") => {}
                // The server then reads only from masters (its `sql/dispatch.rs`).
                Err(error) if error.message().contains("when sql_preemption is enabled") => {
                    self.refused
                        .insert(name.to_owned(), error.message().to_owned());
                    return Ok(BTreeSet::new());
                }
                Err(error) if error.outcome() == Outcome::Rejected => _ = counts.insert(None),
                found => _ = counts.insert(Some(found?)),
            }
        }
        let after = count("leader")?;
        let expected = before.min(after)..=before.max(after);
        counts.retain(|count| count.is_none_or(|count| !expected.contains(&count)));
        Ok(counts)
    }
}
