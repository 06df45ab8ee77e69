//! Compares what the nodes of a dqlite cluster say of themselves: their releases, their quotas, their extensions, and whom they trust.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use quorate::Config;
use quorate::dqlite::ClusterClient;
use quorate::dqlite::copies::{Copies, Extension, Facts, Trust};
use quorate::tls_contents::{self, Entry, Kind, digest_of};

use crate::check::Report;
use crate::common::ask_all;

const COPY_IT: &str =
    "copy the current CA file to each node, so that its user can read it; the node reloads it";

/// `None` for a node of a release before 0.6, or of another dqlite.
type Answer<'a> = (&'a str, Option<Facts>);

pub(super) fn check(
    client: &ClusterClient,
    config: &Config,
    addresses: &[&str],
    time_limit: Duration,
    report: &mut Report,
) {
    let copies = Copies::new(client.clone(), time_limit);
    let mut nodes: Vec<Answer<'_>> = Vec::new();
    for (address, facts) in ask_all(addresses.to_vec(), |one| (one, copies.facts(one))) {
        match facts {
            Ok(facts) => nodes.push((address, facts)),
            Err(error) => {
                let text = format!("its settings cannot be read: {}", error.message());
                report.warning("failure", address, text, "check again");
            }
        }
    }
    let release = |facts: Option<&Facts>| {
        Some(
            facts.map_or("an earlier quorate or another dqlite".into(), |facts| {
                format!("quorate {}", facts.release)
            }),
        )
    };
    if let Some(list) = differences(&nodes, release) {
        let advice = "finish the upgrade: install the same release everywhere, and restart the nodes one by one";
        report.warning(
            "versions",
            "cluster",
            format!("its nodes run {list}"),
            advice,
        );
    }
    if let Some(list) = differences(&nodes, |facts| Some(facts?.quota.clone())) {
        let text = format!(
            "its nodes have different quotas, of which the smallest of a voter holds: {list}"
        );
        report.warning("quota", "cluster", text, "give all nodes the same --quota");
    }
    check_extensions(&nodes, report);
    check_trust(config, &nodes, report);
}

/// Compares all nodes, since each may become a voter. Those of another processor have other files, so that is only a warning.
fn check_extensions(nodes: &[Answer<'_>], report: &mut Report) {
    /// The digits of a digest that are shown.
    const DIGITS: usize = 12;
    let listed = |facts: Option<&Facts>, text: fn(&Extension) -> String| {
        let all: Vec<_> = facts
            .iter()
            .flat_map(|facts| &facts.extensions)
            .map(text)
            .collect();
        (!all.is_empty()).then(|| all.join(" and "))
    };
    let names = |facts: Option<&Facts>| listed(facts, |one| one.name.clone());
    let files = |facts: Option<&Facts>| {
        listed(facts, |one| {
            format!("{} (SHA-256 {:.DIGITS$})", one.name, one.digest)
        })
    };
    if let Some(list) = differences(nodes, |facts| names(facts).or(Some("none".into()))) {
        let text = format!(
            "its nodes have different extensions, so a statement may fail or differ after a failover: {list}"
        );
        let advice = "give all nodes the same --extension options in the same order, and restart them one by one";
        report.problem("extensions", "cluster", text, advice);
    } else if let Some(list) = differences(nodes, files) {
        let text = format!("its nodes have different files of their extensions: {list}");
        let advice = "install the same versions everywhere, and restart the nodes one by one";
        report.warning("extensions", "cluster", text, advice);
    } else if let Some(list) = nodes.first().and_then(|(_, facts)| files(facts.as_ref())) {
        report.ok("extensions", format!("each node has {list}"));
    }
}

/// Returns each value with its nodes, if there are several.
fn differences(
    nodes: &[Answer<'_>],
    value: impl Fn(Option<&Facts>) -> Option<String>,
) -> Option<String> {
    let mut groups = BTreeMap::<String, Vec<&str>>::new();
    for (address, facts) in nodes {
        if let Some(value) = value(facts.as_ref()) {
            groups.entry(value).or_default().push(address);
        }
    }
    let text = |(value, nodes): (&String, &Vec<&str>)| format!("{value} at {}", nodes.join(", "));
    (groups.len() > 1).then(|| groups.iter().map(text).collect::<Vec<_>>().join("; "))
}

fn check_trust(config: &Config, nodes: &[Answer<'_>], report: &mut Report) {
    let path = config.get("sslrootcert").ok().flatten();
    // The driver has reported a file that it needs and cannot read.
    let own = path.and_then(|path| Some((tls_contents::read(Path::new(&path)).ok()?, path)));
    let trust_of = |facts: &Option<Facts>| facts.as_ref()?.trust.clone();
    let trusts: Vec<_> = (nodes.iter())
        .filter_map(|(address, facts)| Some((*address, trust_of(facts)?)))
        .collect();
    let of_nodes = (trusts.iter()).map(|(address, trust)| (*address, &*trust.entries));
    let files: Vec<_> = (own.iter().map(|(entries, path)| (&**path, &**entries)))
        .chain(of_nodes.clone())
        .collect();
    for (entries, path) in own.iter() {
        for entry in entries.iter().filter(|entry| entry.kind == Kind::List) {
            if let Some((fault, cure)) = &entry.fault {
                report.problem(
                    "revocation",
                    path,
                    format!("{} {fault}", entry.title()),
                    cure,
                );
            }
        }
    }
    let revokes = |(_, entries): &(&str, &[Entry])| entries.iter().any(has_effect);
    for (address, _) in nodes.iter().filter(|(_, facts)| trust_of(facts).is_none()) {
        if files.iter().any(revokes) {
            let text = "it does not tell whom it trusts, so it may accept a revoked certificate";
            let advice = "run it on quorate 0.6 or later, with the options for TLS; until then, compare its CA file by hand";
            report.warning("trust", address, text, advice);
        }
    }
    // A company's clients may have another CA than its nodes, but those of `quorate certificates` have not.
    let former_ca = |entries: &[Entry]| {
        let (own, _) = own.as_ref()?;
        let is_former = |one: &&Entry| {
            one.kind == Kind::Trusted
                && tls_contents::is_made_by_us(&one.name)
                && !own.contains(one)
        };
        entries.iter().find(is_former).cloned()
    };
    for (address, trust) in &trusts {
        report_faults(address, trust, report);
        let revoked = lacking(&trust.entries, files.iter().copied(), |entry| {
            let is_issuer = |one: &Entry| !is_revocation(one) && one.name == entry.issuer;
            let is_known = |(_, file): &(&str, &[Entry])| file.iter().any(is_issuer);
            let is_ours = tls_contents::is_made_by_us(&entry.issuer) || files.iter().any(is_known);
            // A certificate of a CA that the node does not trust needs no revocation.
            has_effect(entry) && (!is_ours || trust.entries.iter().any(is_issuer))
        });
        if let Some(list) = revoked {
            let text = format!("it accepts what is revoked: its CA file lacks {list}");
            report.problem("revocation", address, text, COPY_IT);
        }
        // sslrootcert may still have an issuer that the nodes have given up for a later one, or with its CA.
        let is_new_issuer = |entry: &Entry| {
            let is_later = |one: &Entry| !is_revocation(one) && one.dates.0 > entry.dates.0;
            let is_elsewhere = of_nodes.clone().any(|(_, entries)| entries.contains(entry));
            entry.kind == Kind::RoleIssuer
                && entry.fault.is_none()
                && !is_elsewhere
                && !trust.entries.iter().any(is_later)
        };
        let of_client = own.iter().map(|(entries, path)| (&**path, &**entries));
        if let Some(list) = lacking(&trust.entries, of_client, is_new_issuer) {
            let text = format!("it refuses certificates with a role: its CA file lacks {list}");
            report.warning("trust", address, text, COPY_IT);
        }
        if let Some(ca) = former_ca(&trust.entries) {
            let text = format!(
                "it also trusts {}, which sslrootcert lacks, and so the keys of that",
                ca.title()
            );
            let advice = "once a renewal has reached all nodes and clients, overwrite its CA file with the new one";
            report.warning("trust", address, text, advice);
        }
        let current = of_nodes
            .clone()
            .filter(|(_, entries)| former_ca(entries).is_none());
        if let Some(list) = lacking(&trust.entries, current, |one| !is_revocation(one)) {
            let text = format!("it trusts less than other nodes: its CA file lacks {list}");
            let advice =
                format!("{COPY_IT}; quorate certificates FILE --list shows what a file has");
            report.warning("trust", address, text, advice);
        }
    }
    let digests: Vec<_> = of_nodes.map(|(_, entries)| digest_of(entries)).collect();
    if let [first, rest @ ..] = &digests[..]
        && digests.len() == nodes.len()
        && rest.iter().all(|other| other == first)
    {
        report.ok(
            "trust",
            format!("each node has the CA file with the digest {first}"),
        );
    }
}

fn is_revocation(entry: &Entry) -> bool {
    matches!(entry.kind, Kind::Revoked | Kind::List)
}

fn has_effect(entry: &Entry) -> bool {
    is_revocation(entry) && entry.fault.is_none() && !entry.fingerprint.is_empty()
}

fn report_faults(address: &str, trust: &Trust, report: &mut Report) {
    if let Some(failure) = &trust.failure {
        let text =
            format!("it cannot use its changed TLS files, and goes by the earlier ones: {failure}");
        let advice = "correct the file, or let the node's user read it; until then, the node would not start again";
        report.problem("reload", address, text, advice);
    }
    for entry in trust.entries.iter() {
        if let Some((fault, cure)) = &entry.fault {
            let text = format!("in its CA file, {} {fault}", entry.title());
            report.warning("trust", address, text, cure);
        }
    }
}

/// Names the sections of other files that matter, and that `own` has no match for, each with one that has it.
fn lacking<'a>(
    own: &[Entry],
    files: impl Iterator<Item = (&'a str, &'a [Entry])>,
    matters: impl Fn(&Entry) -> bool,
) -> Option<String> {
    const NAMED: usize = 3;
    let is_there = |entry: &Entry| {
        own.iter().filter(|one| one.kind == entry.kind).any(|one| {
            let is_later_list =
                one.kind == Kind::List && one.name == entry.name && one.dates.0 > entry.dates.0;
            one.fingerprint == entry.fingerprint || is_later_list && one.fault.is_none()
        })
    };
    let mut found = BTreeMap::new();
    for (owner, entries) in files {
        for entry in entries.iter().filter(|one| !is_there(one) && matters(one)) {
            found.entry(entry.title()).or_insert(owner);
        }
    }
    let named = found.iter().take(NAMED);
    let named = named.map(|(title, owner)| format!("{title}, which {owner} has"));
    let more = (found.len() > NAMED).then(|| format!("{} more", found.len() - NAMED));
    named
        .chain(more)
        .reduce(|list, next| format!("{list}; and {next}"))
}
