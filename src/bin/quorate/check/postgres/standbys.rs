//! Checks that the standbys of PostgreSQL follow the primary, and keep up with it.

use std::thread;
use std::time::{Duration, Instant};

use quorate::{Connection, Result};

use super::Server;
use crate::check::{Report, metrics};

/// The time limit for a standby to catch up with what the primary has written.
const SETTLE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);

/// Selects a server's position in the log: how far a primary has written it, or a standby has applied it.
const POSITION: &str = "SELECT pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
     ELSE pg_current_wal_lsn() END, '0/0')::int8";
/// Selects what only the servers that descend from one `initdb` have in common.
const SYSTEM: &str = "SELECT system_identifier::text FROM pg_control_system()";
/// Every user sees the rows of these two views.
const IS_STREAMING: &str = "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver)";
const FOLLOWERS: &str = "SELECT count(*) FROM pg_stat_replication";

pub(super) fn check(primary: &mut Server, standbys: Vec<&mut Server>, report: &mut Report) {
    let unseen = match primary.connection.query_row::<i64>(FOLLOWERS, ()) {
        Ok(count) if count <= standbys.len() as i64 => None,
        Ok(_) => Some("it has followers that the connection string does not name".to_owned()),
        Err(error) => Some(format!(
            "its standbys cannot be listed: {}",
            error.message()
        )),
    };
    if let Some(text) = unseen {
        report.skipped(&primary.address, text);
    }
    for standby in standbys {
        if let Err(error) = report_standby(standby, primary, report) {
            let text = format!(
                "it cannot be compared with the primary: {}",
                error.message()
            );
            report.warning("not-compared", &standby.address, text, "");
        }
    }
}

fn report_standby(standby: &mut Server, primary: &mut Server, report: &mut Report) -> Result<()> {
    let (subject, followed) = (&standby.address, &primary.address);
    let (standby, primary) = (&mut standby.connection, &mut primary.connection);
    // Hosted servers may refuse the function.
    let systems = [&mut *standby, &mut *primary].map(|one| one.query_row::<String>(SYSTEM, ()));
    let own: i64 = standby.query_row(POSITION, ())?;
    let position: i64 = primary.query_row(POSITION, ())?;
    if own > position || matches!(&systems, [Ok(own), Ok(other)] if own != other) {
        let text = format!(
            "it has WAL that {followed} has not written, and so is the standby of another primary"
        );
        let advice =
            "correct the connection string; if the primary was replaced, rebuild the standby";
        report.problem("two-clusters", subject, text, advice);
        return Ok(());
    }
    let (first, last) = lag(standby, position)?;
    report.measure(metrics::LAG_BYTES, &[("node", subject)], first as f64);
    if last > 0 {
        report.problem(
            "behind",
            subject,
            format!(
                "it is {last} bytes of WAL behind the primary, {followed}, and does not catch up"
            ),
            "see its log; if replay is paused, resume it: SELECT pg_wal_replay_resume()",
        );
    } else if !standby.query_row::<bool>(IS_STREAMING, ())?
        || primary.query_row::<i64>(FOLLOWERS, ())? == 0
    {
        let text = format!(
            "it does not stream the WAL of {followed}, so it may not receive further writes"
        );
        report.warning(
            "replication",
            subject,
            text,
            "see its log, and its primary_conninfo",
        );
    } else if let Some(error) = systems.into_iter().find_map(Result::err) {
        report.skipped(
            subject,
            format!(
                "cannot determine whether it belongs to the same cluster as {followed}: {}",
                error.message()
            ),
        );
    }
    Ok(())
}

/// Returns how many bytes of the log a standby lacks up to `position`: at once, and after some time to catch up.
fn lag(standby: &mut Connection, position: i64) -> Result<(i64, i64)> {
    let end = Instant::now() + SETTLE;
    let mut lag = || {
        standby
            .query_row(POSITION, ())
            .map(|own: i64| (position - own).max(0))
    };
    let first = lag()?;
    let mut last = first;
    while last > 0 && Instant::now() < end {
        thread::sleep(PAUSE);
        last = lag()?;
    }
    Ok((first, last))
}
