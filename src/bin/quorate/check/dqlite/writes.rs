//! Reports what keeps the clients of a dqlite cluster from writing: a lock that is not released, or a write that fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::activity::{self, Session};
use quorate::{Config, Error, ErrorKind, Pool, Result};

use crate::check::{Options, Report, metrics, now};
use crate::common::{CHECK_DATABASE, ask_all, with_time_limit};
use crate::locks;

const SQLITE_AUTH: i32 = 23;

pub(super) fn check(
    client: &ClusterClient,
    config: &Config,
    leader: &str,
    options: &Options,
    report: &mut Report,
) {
    let config = config.with_host(leader);
    let list_holders = || {
        let mut all = activity::sessions(&client.only(leader).within(options.timeout))?;
        all.retain(|session| session.lock_age.is_some());
        Ok::<_, Error>(all)
    };
    let (mut holders, mut refused) = (list_holders(), BTreeMap::new());
    if options.write {
        let locked = holders.iter().flatten().map(|holder| &*holder.database);
        let names: BTreeSet<_> = locked.chain([config.name()]).collect();
        let tried = ask_all(names, |name| {
            let error = take_lock(&config.with_name(name), options.timeout).err()?;
            Some((name.to_owned(), error))
        });
        refused.extend(tried.into_iter().flatten());
        holders = list_holders();
    }
    let has_each_lock = refused.is_empty();
    match holders {
        Ok(holders) => {
            report.measure(metrics::LOCK, &[("database", config.name())], 0.0);
            for holder in &holders {
                report_holder(holder, refused.remove(&holder.database).is_some(), report);
            }
        }
        Err(error) if error.kind() == ErrorKind::Unsupported => {
            report.skipped("locks", error.message());
        }
        Err(error) if error.code() == Some(SQLITE_AUTH) => {
            let text = "its sessions cannot be listed with a certificate that has a role";
            report.warning(
                "failure",
                leader,
                text,
                "check with a certificate without a role",
            );
        }
        Err(error) => {
            let text = format!("its sessions cannot be listed: {}", error.message());
            report.warning("failure", leader, text, "check again");
        }
    }
    for (name, error) in refused {
        let text = format!(
            "the write lock of {name} cannot be taken: {}",
            error.message()
        );
        match error.kind() {
            ErrorKind::Busy | ErrorKind::Timeout => {
                let advice = "look for a transaction that is long, or was never committed";
                report.problem("locked", &name, text, advice);
            }
            _ => report.problem("write", leader, text, "see the node's log"),
        }
    }
    match options.write.then(|| write(&config)) {
        Some(Ok(())) if has_each_lock => report.ok(leader, "accepts writes"),
        Some(Err(error)) => report.problem(
            "write",
            leader,
            format!("it is the leader, but cannot write: {}", error.message()),
            "check the quota, and the free disk space on the voters",
        ),
        _ => {}
    }
}

fn report_holder(holder: &Session, has_blocked_check: bool, report: &mut Report) {
    let (name, age) = (&*holder.database, holder.lock_age.unwrap_or_default());
    report.measure(metrics::LOCK, &[("database", name)], age.as_secs_f64());
    let advice = format!(
        "have its client commit or roll back, or end the session: quorate sql URL '.kill {}'",
        locks::id(holder)
    );
    if has_blocked_check || locks::has_forgotten_lock(holder) {
        report.problem("locked", name, locks::describe(holder), advice);
    } else if locks::holds_long(holder) {
        report.warning("locked", name, locks::describe(holder), advice);
    }
}

/// Takes the write lock of a database within `patience`, and releases it without a write.
fn take_lock(config: &Config, patience: Duration) -> Result<()> {
    let mut config = with_time_limit(config, patience.saturating_mul(2))?;
    config.set("busy_timeout", &format!("{}ms", patience.as_millis()))?;
    let pool = Pool::with_config(config)?;
    let mut connection = pool.acquire()?;
    connection.exec("BEGIN IMMEDIATE", ())?;
    connection.exec("ROLLBACK", ()).map(drop)
}

/// Writes to a database of the check's own.
fn write(config: &Config) -> Result<()> {
    let pool = Pool::with_config(config.with_name(CHECK_DATABASE))?;
    pool.exec("CREATE TABLE IF NOT EXISTS checked (at)", ())?;
    pool.exec("REPLACE INTO checked (rowid, at) VALUES (1, ?)", (now(),))?;
    Ok(())
}
