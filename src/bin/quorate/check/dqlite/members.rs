//! Reports the state of each node of a dqlite cluster, and whether they have a majority and one leader.

use std::time::Duration;

use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::{Error, ErrorKind};

use super::nodes::{Node, SETTLE, leader, majority, member};
use crate::check::{Report, shown};

pub(super) fn report_node(
    node: &Node,
    list: &[NodeInfo],
    leader: Option<&Node>,
    time_limit: Duration,
    report: &mut Report,
) {
    let address = &node.address;
    let (view, time) = match &node.view {
        Ok((view, time)) => (view, time),
        Err(error) => {
            let is_removable = leader.is_some() && member(list, address).is_some();
            return report_unreachable(address, error, is_removable, time_limit, report);
        }
    };
    let member = member(list, address);
    if !node.has_log() && member.is_none_or(|member| member.role != NodeRole::Spare) {
        let (what, advice) = match member {
            Some(_) => (
                "has no log, and is not the member that the cluster has at this address",
                format!(
                    "see its log messages; once the cluster has a leader, quorate sql URL \".remove {address}\" lets it join"
                ),
            ),
            None => (
                "has not joined a cluster, or is a spare of one that does not respond",
                "see its log messages, and check that it can reach the nodes that it was told to join"
                    .into(),
            ),
        };
        return report.problem(
            "not-joined",
            address,
            format!("it is running, but {what}"),
            advice,
        );
    }
    if let Some(leader) = leader
        && let Some(other) = node.other_leader(&leader.address, list)
    {
        return report_second_cluster(node, other, &leader.address, member.is_some(), report);
    }
    let Some(member) = member else {
        let others: Vec<_> = list.iter().map(|member| member.address.as_str()).collect();
        return report.problem(
            "not-a-member",
            address,
            format!("it is running, but is not a member of the cluster; the members are {}", others.join(", ")),
            "restart it at the address that the cluster has for it, or add it: quorate sql URL \".add ID ADDRESS\"; \
             if this is a mapped port, map one for each voter and give them all as hosts",
        );
    };
    if node.leads() {
        return report.ok(address, format!("leader, responds in {}", shown(*time)));
    }
    let leader = match &view.leader {
        Some(leader) => format!(", follows {leader}"),
        None if member.role == NodeRole::Voter => ", knows no leader".into(),
        None => String::new(),
    };
    let (role, time) = (member.role, shown(*time));
    report.ok(address, format!("{role}, responds in {time}{leader}"));
}

/// Reports a node whose leader is `other`, while that of the cluster is `leader`.
fn report_second_cluster(
    node: &Node,
    other: &str,
    leader: &str,
    is_member: bool,
    report: &mut Report,
) {
    let is_alone = node.view().is_some_and(|view| view.nodes.len() == 1);
    let advice = "each accepts writes that the other never gets: save both with quorate backup, choose one, and let the nodes \
                  of the other join it from empty directories";
    let (text, advice) = match node.leads() {
        true if is_member && is_alone => (
            "it leads a cluster of its own, although another one has a member at this address"
                .to_owned(),
            "if it was restored or recovered, stop the other nodes. Otherwise save its data with quorate backup, and \
             stop it; if it has lost its disk, start it in an empty directory with --join",
        ),
        true => (
            format!(
                "it leads a different cluster than {leader} does, as after quorate recover on two nodes"
            ),
            advice,
        ),
        false => (
            format!("it follows {other}, which leads a different cluster than {leader} does"),
            advice,
        ),
    };
    report.problem("two-clusters", &node.address, text, advice);
}

/// Records the role of a node, as the leader lists it.
pub(super) fn measure_node(node: &Node, list: &[NodeInfo], report: &mut Report) {
    let role = match member(list, &node.address) {
        _ if node.leads() => "leader".to_owned(),
        Some(member) => member.role.to_string(),
        None => "none".to_owned(),
    };
    let response = node.view.as_ref().ok().map(|(_, time)| (&*role, *time));
    report.measure_node(&node.address, response);
}

fn report_unreachable(
    address: &str,
    error: &Error,
    is_removable: bool,
    time_limit: Duration,
    report: &mut Report,
) {
    match error.kind() {
        ErrorKind::Timeout => report.problem(
            "no-answer",
            address,
            format!("no response within {}", shown(time_limit)),
            "the process hangs, is stopped or runs a long statement, or a firewall drops packets to it",
        ),
        ErrorKind::Tls => report.problem("tls", address, error.message(), ""),
        ErrorKind::Protocol => report.problem(
            "protocol",
            address,
            format!("the server there is not a dqlite node: {}", error.message()),
            "correct the port, or set sslmode=require if the nodes use TLS",
        ),
        ErrorKind::Disconnected => report.problem(
            "unreachable",
            address,
            format!("cannot connect: {}", error.message()),
            "something accepts connections there: check that the TLS options match the node's, and see its log messages",
        ),
        _ => report.problem(
            "unreachable",
            address,
            format!("cannot connect: {}", error.message()),
            // Only a leader can remove a node.
            match is_removable {
                true => format!("start the node, or remove it if it is gone for good: quorate sql URL \".remove {address}\""),
                false => "start the node".into(),
            },
        ),
    }
}

pub(super) fn report_majority(nodes: &[Node], list: &[NodeInfo], report: &mut Report) {
    let voters = list
        .iter()
        .filter(|member| member.role == NodeRole::Voter)
        .count();
    let (answering, needed) = majority(nodes, list);
    if list.is_empty() && nodes.iter().any(|node| node.view.is_ok()) {
        return report.problem(
            "no-quorum",
            "cluster",
            "no node that responds knows the members of the cluster",
            "add the address of a voter or a stand-by to the connection string: HOST:PORT,HOST:PORT",
        );
    }
    if list.is_empty() {
        // Only a node that responds names the others, and these may be well.
        return report.problem(
            "no-quorum",
            "cluster",
            "no node in the connection string responds, and the other nodes are not known",
            "start these nodes, or add the address of another one to the connection string: HOST:PORT,HOST:PORT",
        );
    }
    let is_empty = |node: &&Node| {
        let role = member(list, &node.address).map(|member| member.role);
        node.view.is_ok() && !node.has_log() && role == Some(NodeRole::Voter)
    };
    let empty = nodes.iter().filter(is_empty).count();
    if answering < needed && empty > 0 {
        let advice = match voters.saturating_sub(empty) >= needed {
            true => {
                "start the voters that do not respond. If they are gone for good, see quorate recover --help"
            }
            false => {
                "a node without its log cannot vote: start those voters with their former directories. If these are lost, \
                      see quorate recover --help; writes that only they had are lost too"
            }
        };
        let text = format!(
            "{answering} of {voters} voters respond with their log and {empty} without it, but {needed} with a log are needed to run \
             statements"
        );
        return report.problem("no-quorum", "cluster", text, advice);
    }
    if answering < needed {
        return report.problem(
            "no-quorum",
            "cluster",
            format!(
                "{answering} of {voters} voters respond, but {needed} are needed to run statements"
            ),
            "start the voters that do not respond; no data is lost. If they are gone for good, see quorate recover --help",
        );
    }
    let Some(leader) = leader(nodes) else {
        let mut advice =
            "check that the nodes can reach each other at the addresses that .cluster lists"
                .to_owned();
        if answering == voters {
            // After very large transactions, nodes of 1.11.1 may elect no leader although nothing separates them.
            advice += "; if they can, restart one of them";
        }
        return report.problem(
            "no-leader",
            "cluster",
            format!("the voters did not elect a leader within {}", shown(SETTLE)),
            advice,
        );
    };
    for node in nodes.iter().filter(|node| node.has_log()) {
        let Some(member) = member(list, &node.address) else {
            continue;
        };
        if node.is_settled(&leader.address, list)
            || node.other_leader(&leader.address, list).is_some()
        {
            continue;
        }
        let text = match member.role == NodeRole::Voter && !node.follows(&leader.address) {
            true => format!("it does not know the leader, {}", leader.address),
            false => format!(
                "it lists different members or roles than the leader, {}",
                leader.address
            ),
        };
        let advice = "check that the two nodes can reach each other, and see its messages";
        report.problem("cut-off", &node.address, text, advice);
    }
    match voters {
        2 => report.warning(
            "two-voters",
            "cluster",
            "it has only two voters, and stops if either fails",
            "add a third node: quorate node --id 3 … --join ADDRESS",
        ),
        1 if list.iter().any(|member| member.role == NodeRole::StandBy) => {
            report.ok(
                "cluster",
                "one voter, so it stops if that fails; it has a stand-by",
            );
        }
        1 => report.ok("cluster", "one voter, so its data is not replicated"),
        _ => report.ok("cluster", format!("{answering} of {voters} voters respond")),
    }
}
