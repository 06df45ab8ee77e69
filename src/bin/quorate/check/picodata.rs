//! Checks of a Picodata cluster: what its own tables say, and whether each instance replies.

mod health;
mod replication;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use quorate::{Connection, Error, Instance, InstanceState, Outcome, Pool, Result};

use super::postgres::shortened;
use super::{Report, shown};
use crate::common::{cause, instance_pool};

/// Returns the addresses of the instances that respond.
pub(super) fn check(pool: &Pool, time_limit: Duration, report: &mut Report) -> Vec<String> {
    let mut instances = pool.instances();
    // An instance that was expelled keeps its row for ever.
    instances.retain(|one| one.state != InstanceState::Expelled);
    let answering = instances
        .iter()
        .filter(|one| report_instance(pool, one, time_limit, report));
    let answering = answering.map(|one| one.address.to_string()).collect();
    if !instances.iter().any(|one| one.is_leader) {
        report.problem(
            "no-leader",
            "cluster",
            "the instances have no raft leader: tables cannot be changed, and failed instances are not replaced",
            "start the instances that are not online",
        );
    }
    let versions: BTreeSet<_> = instances.iter().map(|one| &*one.version).collect();
    if versions.len() > 1 {
        let all: Vec<_> = versions.into_iter().collect();
        report.warning(
            "versions",
            "cluster",
            format!("the instances run different versions: {}", all.join(", ")),
            "upgrade the older ones",
        );
    }
    if pool.stats().topology_failing {
        report.warning(
            "rights",
            "cluster",
            "the list of instances can no longer be read",
            "GRANT READ ON TABLE _pico_instance TO …, and the same for _pico_peer_address and _pico_replicaset",
        );
    }
    if instances
        .iter()
        .any(|one| one.is_online() && one.role().is_none())
    {
        report.warning(
            "rights",
            "cluster",
            "the user may not read which instances are masters, so the option role cannot be used",
            "GRANT READ ON TABLE _pico_replicaset TO …",
        );
    }
    replication::check(pool, &instances, time_limit, report);
    if let Err(error) = report_rights(pool, time_limit, report) {
        let text = format!("the user's privileges cannot be read: {}", error.message());
        report.warning("rights", "user", text, "");
    }
    answering
}

/// Reports the tables that the user may not read. Only an administrator sees the privileges themselves. So each table
/// is named in an EXPLAIN, for which the server checks them but reads no row.
fn report_rights(pool: &Pool, time_limit: Duration, report: &mut Report) -> Result<()> {
    let user = pool.config().get("user").ok().flatten();
    let user = user.unwrap_or_else(|| "the user".into());
    let mut connection = pool.within(time_limit).acquire()?;
    connection.set_deadline(None);
    connection.set_timeout(Some(time_limit));
    let mut names = Vec::new();
    match read_names(&mut connection, &mut names) {
        // The server lets a user who was granted only some tables read them, but not their list.
        Err(error) if is_denied(&error) => {
            report.warning(
                "rights",
                "user",
                format!(
                    "{user} is not allowed to read the list of tables, so it is unknown which tables {user} may read"
                ),
                format!("GRANT READ ON TABLE _pico_table TO {user}, and the same for each table that your application uses"),
            );
            return Ok(());
        }
        read => read?,
    }
    names.retain(|name| !name.starts_with("_pico_"));
    names.sort();
    let all = names.len();
    let mut closed = Vec::new();
    for name in names {
        let sql = format!("EXPLAIN SELECT 1 FROM \"{}\"", name.replace('"', "\"\""));
        match connection.exec(&sql, ()) {
            Err(error) if is_denied(&error) => closed.push(name),
            // The table may have been dropped meanwhile.
            Err(error) if error.outcome() != Outcome::Rejected => return Err(error),
            _ => {}
        }
    }
    if closed.is_empty() {
        return Ok(());
    }
    let text = format!(
        "{user} is not allowed to read {} of {all} tables: {}",
        closed.len(),
        shortened(closed.join(", "))
    );
    let advice = format!("GRANT READ ON TABLE … TO {user}, and the same with WRITE");
    match closed.len() == all {
        true => report.problem("rights", "user", text, advice),
        false => report.warning("rights", "user", text, advice),
    }
    Ok(())
}

fn read_names(connection: &mut Connection, names: &mut Vec<String>) -> Result<()> {
    let mut rows = connection.query("SELECT name FROM _pico_table", ())?;
    while let Some(row) = rows.next()? {
        names.push(row.get(0)?);
    }
    Ok(())
}

/// Reports whether the user lacks a privilege. Only the text of the error tells.
fn is_denied(error: &Error) -> bool {
    error.message().contains("AccessDenied")
}

/// Returns true if the instance responds.
fn report_instance(pool: &Pool, one: &Instance, time_limit: Duration, report: &mut Report) -> bool {
    report.measure_node(&one.address, None);
    let subject = one.to_string();
    if !one.is_online() {
        health::report_offline(pool, one, time_limit, report);
        return false;
    }
    let start = Instant::now();
    let answer = instance_pool(pool, one).and_then(|own| {
        own.within(time_limit).query_row::<(i64,)>("SELECT 1", ())?;
        Ok(own)
    });
    match &answer {
        Ok(own) if is_other_server(own, one, pool, time_limit) => {
            report.problem(
                "unreachable",
                &subject,
                "its address leads to a server of another cluster, so pools do not use it",
                "set pgproto.advertise on the instance to an address that this machine can reach",
            );
            return false;
        }
        Ok(own) => {
            let role = one.role().unwrap_or("role unknown");
            let leads = if one.is_leader { ", leader" } else { "" };
            report.measure_node(
                &one.address,
                Some((one.role().unwrap_or("unknown"), start.elapsed())),
            );
            let time = shown(start.elapsed());
            report.ok(
                &subject,
                format!(
                    "{role}{leads}, Picodata {}, responds in {time}",
                    one.version
                ),
            );
            health::report_status(own, one, time_limit, report);
        }
        Err(error) => report.problem(
            "unreachable",
            &subject,
            format!(
                "the cluster reports it as online, but it does not respond: {}",
                cause(error).message()
            ),
            "see its log, and check that this machine can reach the address",
        ),
    }
    answer.is_ok()
}

/// Reports whether the server of `own` says that it is none of the instances of `pool`. One that cannot say counts as `one`.
fn is_other_server(own: &Pool, one: &Instance, pool: &Pool, time_limit: Duration) -> bool {
    let told = (own.within(time_limit)).query_row::<(String,)>("SELECT pico_instance_uuid()", ());
    let is_known = |uuid: &str| {
        *one.uuid == *uuid || pool.instances().iter().any(|other| *other.uuid == *uuid)
    };
    told.is_ok_and(|(uuid,)| !is_known(&uuid))
}
