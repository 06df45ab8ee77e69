//! Shell commands that show or change the cluster: its leader, its nodes or instances, and its sessions.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use quorate::dqlite::ClusterClient;
use quorate::dqlite::activity::{self, Session, State};
use quorate::dqlite::store::{NodeInfo, NodeRole};
use quorate::{CancelHandle, Database, Instance, ValueRef};

use super::fault::Fault;
use super::output::text::escape;
use super::shell::Shell;
use crate::locks;

pub(super) fn leader(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    let leader = match shell.database() {
        Database::Dqlite => ask(shell, ClusterClient::leader)?,
        _ => {
            let mut instances = all_instances(shell)?.into_iter();
            let leader = instances.find(|one| one.is_leader);
            let none = || Fault::Command("no leader is known".into());
            leader.ok_or_else(none)?.address.to_string()
        }
    };
    let row = [ValueRef::Text(&leader)];
    shell.output.write(&["address"], [row])?;
    Ok(())
}

pub(super) fn cluster(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    if shell.database() != Database::Dqlite {
        return instances(shell);
    }
    let (nodes, leader) = ask(shell, |client| Ok((client.nodes()?, client.leader()?)))?;
    let ids: Vec<_> = nodes.iter().map(|node| node.id.to_string()).collect();
    let rows = nodes.iter().zip(&ids).map(|(node, id)| {
        [
            unsigned(id),
            ValueRef::Text(&node.address),
            ValueRef::Text(node.role.as_str()),
            ValueRef::Bool(node.address == leader),
        ]
    });
    let names = ["id", "address", "role", "leader"];
    shell.output.write(&names, rows)?;
    Ok(())
}

/// Returns the value of a whole number, which from 2^63 on does not fit an integer of SQL.
fn unsigned(digits: &str) -> ValueRef<'_> {
    digits
        .parse()
        .map_or(ValueRef::Decimal(digits), ValueRef::Int)
}

/// Returns Picodata's instances, sorted by name.
fn all_instances(shell: &mut Shell) -> Result<Vec<Instance>, Fault> {
    // The pool knows them once it has its first connection.
    shell.connect()?;
    let mut all = shell.pool.instances();
    if all.is_empty() {
        return Err(Fault::Command(
            "no instances are known: the server is not Picodata, or the option topology is off"
                .into(),
        ));
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all)
}

fn instances(shell: &mut Shell) -> Result<(), Fault> {
    let all = all_instances(shell)?;
    let rows = all.iter().map(|one| {
        // A user who may not read the replicasets does not see their masters.
        let role = one.role().map_or(ValueRef::Null, ValueRef::Text);
        [
            ValueRef::Text(&one.name),
            ValueRef::Text(&one.address),
            ValueRef::Text(one.state.as_str()),
            role,
            ValueRef::Bool(one.is_leader),
            ValueRef::Text(&one.tier),
            ValueRef::Text(&one.replicaset),
            ValueRef::Text(&one.version),
        ]
    });
    let names = [
        "name",
        "address",
        "state",
        "role",
        "leader",
        "tier",
        "replicaset",
        "version",
    ];
    shell.output.write(&names, rows)?;
    Ok(())
}

pub(super) fn add(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let id = number(words[0], "id")?;
    let done = format!("added node {id} at {} as a spare", words[1]);
    change(shell, &done, |client| client.add(id, words[1]))
}

pub(super) fn remove(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let node = node(shell, words[0])?;
    let done = format!("removed node {}", node.id);
    change(shell, &done, |client| client.remove(node.id))
}

pub(super) fn assign(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let role = match words[1] {
        "voter" => NodeRole::Voter,
        "stand-by" | "standby" => NodeRole::StandBy,
        "spare" => NodeRole::Spare,
        other => {
            return Err(Fault::Command(format!(
                "unknown role {other:?}: the roles are voter, stand-by and spare"
            )));
        }
    };
    let node = node(shell, words[0])?;
    let done = format!("node {} is now a {role}", node.id);
    change(shell, &done, |client| client.assign(node.id, role))
}

pub(super) fn transfer(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let id = match words.first() {
        Some(word) => node(shell, word)?.id,
        None => 0,
    };
    change(shell, "transferred the leadership", |client| {
        client.transfer(id)
    })
}

pub(super) fn describe(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let address = address(shell, words[0])?;
    let metadata = ask(shell, |client| client.describe(&address))?;
    let (domain, weight) = (
        metadata.failure_domain.to_string(),
        metadata.weight.to_string(),
    );
    let row = [
        ValueRef::Text(&address),
        unsigned(&domain),
        unsigned(&weight),
    ];
    let names = ["address", "failure_domain", "weight"];
    shell.output.write(&names, [row])?;
    Ok(())
}

pub(super) fn weight(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let weight = number(words[1], "weight")?;
    let address = address(shell, words[0])?;
    let done = format!("the weight of {address} is now {weight}");
    change(shell, &done, |client| client.set_weight(&address, weight))
}

pub(super) fn sessions(shell: &mut Shell, _: &[&str]) -> Result<(), Fault> {
    let mut all = ask(shell, activity::sessions)?;
    all.sort_by_key(|one| std::cmp::Reverse((one.lock_age, one.transaction_age)));
    // Other clients have chosen these texts, so they are escaped for a pipe too.
    let texts = |one: &Session| {
        [
            &locks::id(one),
            &one.client,
            &one.database,
            &one.statement,
            &one.certificate,
        ]
        .map(|text| escape(text))
    };
    let texts: Vec<_> = all.iter().map(texts).collect();
    let seconds = |time: Duration| ValueRef::Float(time.as_millis() as f64 / 1000.0);
    let rows =
        all.iter()
            .zip(&texts)
            .map(|(one, [id, client, database, statement, certificate])| {
                [
                    ValueRef::Text(id),
                    ValueRef::Text(client),
                    ValueRef::Text(database),
                    ValueRef::Text(one.state.as_str()),
                    seconds(one.age),
                    one.transaction_age.map_or(ValueRef::Null, seconds),
                    one.lock_age.map_or(ValueRef::Null, seconds),
                    ValueRef::Text(statement),
                    ValueRef::Text(certificate),
                ]
            });
    let names = [
        "id",
        "client",
        "database",
        "state",
        "age",
        "transaction_age",
        "lock_age",
        "statement",
        "certificate",
    ];
    let count = names.len() - usize::from(all.iter().all(|one| one.certificate.is_empty()));
    let rows = rows.map(|row| row[..count].to_vec());
    shell.output.write(&names[..count], rows)?;
    Ok(())
}

pub(super) fn kill(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let word = words[0];
    let id = u64::from_str_radix(word, 16).map_err(|_| {
        Fault::Command(format!(
            "bad session {word:?}: give an id that .sessions shows"
        ))
    })?;
    let ended = ask(shell, |client| activity::end(client, id))?.ok_or_else(|| {
        Fault::Command(format!(
            "the leader has no session {word}, which may have ended; see .sessions"
        ))
    })?;
    let result = match ended.state {
        State::Idle => "it had no transaction",
        State::IdleInTransaction => {
            "its transaction is rolled back; one on the VFS only once another has committed"
        }
        State::Committing => "its commit had begun, and is not undone",
        _ => {
            "its statement is stopped and its transaction rolled back, unless it was about to commit"
        }
    };
    shell
        .output
        .done(&format!("ended session {word}: {result}"))?;
    Ok(())
}

pub(super) fn dump(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let name = shell.config.name().to_owned();
    let from = match words.get(1) {
        Some(word) => Some(address(shell, word)?),
        None => None,
    };
    let files = ask(shell, |client| match &from {
        Some(address) => client.dump_from(address, &name),
        None => client.dump(&name),
    })?;
    let mut written = Vec::new();
    for file in &files {
        // The files have the name of the database, and the log's name ends in `-wal`.
        let path = match file.name.strip_prefix(&name) {
            Some(after) => format!("{}{after}", words[0]),
            None => format!("{}-{}", words[0], written.len()),
        };
        write_new(&path, &file.data)
            .map_err(|error| Fault::Command(format!("cannot write {path}: {error}")))?;
        written.push(format!("{path}: {} bytes", file.data.len()));
    }
    shell.output.done(&written.join(", "))?;
    Ok(())
}

/// Creates a file that only its owner can read. Fails if the file exists.
fn write_new(path: &str, data: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600);
    options.open(path)?.write_all(data)
}

/// Changes the cluster, then prints `done`.
fn change(
    shell: &mut Shell,
    done: &str,
    change: impl FnOnce(&ClusterClient) -> quorate::Result<()>,
) -> Result<(), Fault> {
    ask(shell, change)?;
    shell.output.done(done)?;
    Ok(())
}

/// Calls the cluster. Ctrl-C cancels the call.
fn ask<R>(
    shell: &Shell,
    call: impl FnOnce(&ClusterClient) -> quorate::Result<R>,
) -> Result<R, Fault> {
    if shell.database() != Database::Dqlite {
        return Err(Fault::Command(
            "this command is for a dqlite cluster; PostgreSQL and Picodata have their own tools, such as pg_dump"
                .into(),
        ));
    }
    let handle = CancelHandle::new();
    let client = ClusterClient::with_config(shell.config.clone())?.cancel_with(&handle);
    Ok(shell.interrupt.during(handle, || call(&client))?)
}

/// Returns the node with this id or address.
fn node(shell: &Shell, word: &str) -> Result<NodeInfo, Fault> {
    let nodes = ask(shell, ClusterClient::nodes)?;
    let mut nodes = nodes.into_iter();
    let found = nodes.find(|node| node.address == word || node.id.to_string() == word);
    found.ok_or_else(|| Fault::Command(format!("the cluster has no node {word:?}; see .cluster")))
}

/// Returns the address of a node. An address is returned as it is, even if the cluster lacks it.
fn address(shell: &Shell, word: &str) -> Result<String, Fault> {
    match word.parse::<u64>() {
        Ok(_) => Ok(node(shell, word)?.address),
        Err(_) => Ok(word.to_owned()),
    }
}

fn number(word: &str, what: &str) -> Result<u64, Fault> {
    word.parse().map_err(|_| {
        Fault::Command(format!(
            "bad {what} {word:?}: it must be a whole number of at least 0"
        ))
    })
}
