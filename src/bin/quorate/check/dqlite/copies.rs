//! Reports the databases of a dqlite cluster, and whether each node keeps up with the leader and has the same copies.

use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::{Comparison, Copies};
use quorate::dqlite::node::copy::are_of_two_histories;
use quorate::dqlite::store::NodeInfo;
use quorate::{Config, Result};

use super::nodes::SETTLE;
use crate::backup::unfinished;
use crate::check::{Options, Report, metrics};
use crate::common::{RESTORE_DATABASE, Stop, with_time_limit};

/// The least time for which a node may send nothing. One that sends its copy to another client does nothing else.
const PATIENCE: Duration = Duration::from_secs(10);

/// As for the node's own warning, and the alert.
const NEAR_PERCENT: u64 = 80;

const ADVICE: &str = "check its log messages and its free disk space, and check that it is a member and can reach the \
    leader; if a restart does not help, let it join again from an empty directory";

/// `others` are the nodes that have copies besides the leader.
pub(super) fn check(
    client: &ClusterClient,
    config: &Config,
    leader: &str,
    others: &[&str],
    options: &Options,
    report: &mut Report,
) {
    let name = config.name();
    let copies = Copies::new(client.only(leader), PATIENCE.max(options.timeout));
    let settle = SETTLE.max(options.timeout);
    let found = applies_log(&copies, leader, settle, report).and_then(|applies| {
        applies
            .then(|| databases(&copies, name, report))
            .transpose()
    });
    let (names, is_complete) = match found {
        Ok(Some(found)) => found,
        Ok(None) => return,
        Err(error) => {
            let text = format!(
                "its databases cannot be listed, so no replicas are compared: {}",
                error.message()
            );
            return report.warning("not-compared", leader, text, "check again");
        }
    };
    if !is_complete {
        let text = format!(
            "only {name} is checked: {leader} does not list its other databases, because it does not run the engine"
        );
        report.skipped("databases", text);
    }
    if names.iter().any(|name| name == RESTORE_DATABASE) {
        report_restore(config, leader, options.timeout, report);
    }
    for node in others {
        let mut check = || {
            if !keeps_up(&copies, node, settle, report)?
                || !applies_log(&copies, node, settle, report)?
            {
                return Ok(());
            }
            if let Some(name) = copies.surplus(node, settle)? {
                let text = format!("it has the database {name}, which the leader does not have");
                let advice = "stop it, save its data with quorate backup DIR, and let it join from an empty directory";
                report.problem("behind", node, text, advice);
            } else if options.no_compare {
                report.skipped(
                    node,
                    "its replicas are not compared, because of --no-compare",
                );
            } else if !names.is_empty() {
                compare(&copies, &names, node, settle, report)?;
            } else if !is_complete {
                let text = format!("nothing is compared, because the database {name} is empty");
                report.warning(
                    "not-compared",
                    node,
                    text,
                    "in the connection string, name a database that is not empty",
                );
            }
            Ok::<_, quorate::Error>(())
        };
        if let Err(error) = check() {
            let text = format!("its replicas are not compared: {}", error.message());
            report.warning("not-compared", node, text, "");
        }
    }
}

/// Reports a quota that is reached or near, and each member that cannot hold the data.
pub(super) fn report_room(
    client: &ClusterClient,
    leader: &str,
    members: &[NodeInfo],
    time_limit: Duration,
    report: &mut Report,
) {
    let limits = match Copies::new(client.only(leader), time_limit).limits() {
        Ok(Some(limits)) => limits,
        Ok(None) => return,
        Err(error) => {
            return report.skipped(
                "room",
                format!(
                    "the limits of the nodes cannot be read: {}",
                    error.message()
                ),
            );
        }
    };
    if let Some(quota) = limits.quota {
        let (size, most) = (limits.size.div_ceil(1 << 20), quota.div_ceil(1 << 20));
        let text = format!("the databases have {size} MiB of the quota of {most} MiB");
        let advice = "delete rows and run VACUUM, or give the nodes more disk (more memory with --storage memory), and a larger \
            --quota if they have one";
        if limits.is_full {
            report.problem(
                "quota",
                "cluster",
                format!("{text}, and writes are refused"),
                advice,
            );
        } else if limits.size / NEAR_PERCENT >= quota / 100 {
            report.warning("quota", "cluster", text, advice);
        }
    }
    for (id, limit) in limits
        .nodes
        .into_iter()
        .filter(|(_, limit)| *limit < limits.size)
    {
        if let Some(member) = members.iter().find(|member| member.id == id) {
            let text = format!(
                "the databases have {} MiB, and it has room for {} MiB",
                limits.size.div_ceil(1 << 20),
                limit >> 20
            );
            let advice = "give it more disk (more memory with --storage memory), and a larger --quota if it has one; or delete data";
            report.warning("too-small", &member.address, text, advice);
        }
    }
}

fn report_restore(config: &Config, leader: &str, time_limit: Duration, report: &mut Report) {
    let config = with_time_limit(&config.with_host(leader), time_limit).map_err(Stop::from);
    match config.and_then(|config| unfinished::describe(&config)) {
        Ok(None) => {}
        Ok(Some((text, advice))) => report.warning("unfinished-restore", leader, text, advice),
        Err(stop) => {
            let cause = match &stop {
                Stop::Failure(error) => error.message(),
                Stop::Text(text) | Stop::Usage(text) => text,
                Stop::Reported => "see above",
            };
            let text = format!(
                "a restore has left a note in {RESTORE_DATABASE}, which cannot be read: {cause}"
            );
            report.warning("unfinished-restore", leader, text, "check again");
        }
    }
}

/// Returns the databases that have data, and whether they are all.
fn databases(copies: &Copies, name: &str, report: &mut Report) -> Result<(Vec<String>, bool)> {
    let listed = copies.names()?;
    let (is_complete, mut names) = (listed.is_some(), Vec::new());
    for name in listed.unwrap_or_else(|| vec![name.to_owned()]) {
        if let Some(size) = copies.size(&name)? {
            report.measure(metrics::SIZE, &[("database", &name)], size as f64);
            names.push(name);
        }
    }
    Ok((names, is_complete))
}

fn applies_log(copies: &Copies, node: &str, settle: Duration, report: &mut Report) -> Result<bool> {
    let is_stalled = copies.is_stalled(node, settle)?;
    if is_stalled {
        let text = format!("its log has entries, of which it has applied none in {settle:?}");
        let advice = "unless a very large transaction is being committed, check its log messages, and restart it";
        report.problem("stalled", node, text, advice);
    }
    Ok(!is_stalled)
}

/// Returns false if the node's log is known to have stopped, or to be that of another cluster.
fn keeps_up(copies: &Copies, node: &str, settle: Duration, report: &mut Report) -> Result<bool> {
    let Some(lag) = copies.lag(node, settle)? else {
        return Ok(true);
    };
    if are_of_two_histories(lag.terms) {
        // The advice for a node that is no member, or is cut off, would be wrong.
        report.forget(|subject| subject == node);
        report.problem(
            "two-clusters",
            node,
            "its log has a different history from the leader's: one of them was recovered or started a new cluster, and \
             they ignore each other",
            "stop it, save its data with quorate backup DIR, and let it join from an empty directory",
        );
        return Ok(false);
    }
    report.measure(metrics::LAG_ENTRIES, &[("node", node)], lag.entries as f64);
    if lag.is_stuck {
        let text = format!(
            "it lacks {} of the entries of the leader's log, and does not catch up",
            lag.entries
        );
        report.problem("behind", node, text, ADVICE);
    }
    Ok(!lag.is_stuck)
}

/// Stops at the first database that is not equal, because each of those takes a wait.
fn compare(
    copies: &Copies,
    names: &[String],
    node: &str,
    settle: Duration,
    report: &mut Report,
) -> Result<()> {
    let mut unseen = 0;
    for name in names {
        let labels = [("node", node), ("database", name)];
        match copies.compare(name, node, settle)? {
            Comparison::Equal { written } => {
                report.measure(metrics::DIFFERING, &labels, 0.0);
                unseen += written;
            }
            Comparison::Differs { pages } => {
                report.measure(metrics::DIFFERING, &labels, pages as f64);
                let text = format!(
                    "its replica of the database {name} differs from the leader's in {pages} of its pages, and does not \
                     catch up"
                );
                report.problem("behind", node, text, ADVICE);
                return Ok(());
            }
            Comparison::Late => {
                let text = format!(
                    "its replica of the database {name} is not compared, because it is still catching up"
                );
                report.warning("not-compared", node, text, "check again later");
                return Ok(());
            }
        }
    }
    let mut text = match names {
        [name] => format!("its copy of {name} equals the leader's"),
        _ => format!("its copies of {} databases equal the leader's", names.len()),
    };
    if unseen > 0 {
        text += &format!(", apart from pages that were being written ({unseen})");
    }
    report.ok(node, text);
    Ok(())
}
