//! `quorate recover` and `quorate salvage`: the ways out for a cluster without a majority, and for a damaged directory.
//! Both show what they would do, and do it only with `--yes`.

use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use quorate::dqlite::node::{self, Inspection};
use quorate::dqlite::store::NodeRole;
use quorate::{Error, ErrorKind};

use crate::common::{Stop, say};
use crate::sql::output::text::escape;

const RECOVER_HELP: &str = "\
Makes the node whose data directory is DIR the only member of its cluster. The
node keeps all its data. Use this if a cluster has permanently lost the majority
of its voters, if the addresses of all its nodes have changed, or if a node
should no longer listen on a port.

  1. Stop all nodes.
  2. Run quorate recover DIR on each. Without --yes, it changes nothing, and
     prints the node's history (when its cluster was founded, or that it was
     recovered) and the term and index of its last log entry.
  3. If the histories differ, choose one. A history that was founded later is a
     new cluster, started from a restore or by a node that lost its disk. A
     history begun by a recovery continues an older one.
  4. Among the directories with that history, choose the one with the highest
     term, and then the highest index. Run quorate recover DIR --yes on it. If
     the node's address has changed, add --address.
  5. Start that node without --join.
  6. Start the other nodes in empty directories, with --join. Keep their old
     directories until you have verified the data.

The original files are first copied to a new folder in DIR.";

/// Rebuild a cluster from one node, after losing quorum or changing all addresses
#[derive(Args)]
#[command(before_help = RECOVER_HELP)]
pub(crate) struct Recover {
    /// Data directory of a stopped node
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    directory: PathBuf,
    /// New address of the node
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
    /// Give the node no address, so that it is reached only as dqlite:///DIR/database
    #[arg(long)]
    no_port: bool,
    /// Apply the changes; without this option, the command is a dry run
    #[arg(long)]
    yes: bool,
}

pub(crate) fn recover(options: &Recover) -> Result<(), Stop> {
    if options.no_port && options.address.is_some() {
        return Err(Stop::Usage(
            "--no-port cannot be used with --address".into(),
        ));
    }
    let directory = &options.directory;
    let found = node::inspect(directory)?;
    show(&found)?;
    if !found.damage.is_empty() {
        let path = directory.display();
        return Err(refused(format!(
            "{path} is damaged: choose another directory, or first run quorate salvage {path}"
        )));
    }
    let Some(own) = found.node.as_ref().filter(|_| found.last_entry.index > 0) else {
        let path = directory.display();
        return Err(refused(format!(
            "{path} has no log, or does not record its node: choose the directory of a voter or a stand-by"
        )));
    };
    for caution in cautions(&found) {
        say(&format!("\n{caution}"))?;
    }
    let address = options.address.as_deref().unwrap_or(&own.address);
    let address =
        Some(address).filter(|address| !options.no_port && !address.starts_with("@quorate-"));
    let place = address.map_or_else(
        || "without a port".to_owned(),
        |address| format!("at {}", escape(address)),
    );
    say(&format!(
        "\nNode {} becomes the only member, {place}.",
        own.id
    ))?;
    let others = found.members.iter().filter(|member| member.id != own.id);
    for other in others.clone() {
        say(&format!(
            "Node {} at {} is removed.",
            other.id,
            escape(&other.address)
        ))?;
    }
    if others.clone().next().is_some() {
        say(
            "Changes that only removed nodes have are lost. These nodes must not start with their directories again.",
        )?;
    }
    if !options.yes {
        return say(NOT_DONE);
    }
    say_done(&node::recover(directory, address)?)?;
    say(&match address {
        Some(address) => format!(
            "Start the node without --join, and then others in empty directories, with --join {}.",
            escape(address)
        ),
        None => "Open the directory without the options address and join.".to_owned(),
    })
}

/// Returns the reasons to choose another directory, which the last entry does not show.
fn cautions(found: &Inspection) -> Vec<String> {
    let mut cautions = Vec::new();
    if let Some(address) = &found.older_cluster {
        cautions.push(format!(
            "This node has founded a new cluster, and the node at {} belongs to an older one. Regardless of the Raft \
             terms, the data of that cluster is not here: to keep it, choose one of its directories.",
            escape(address)
        ));
    } else if found.is_founder {
        cautions.push(
            "This node has founded its cluster in an empty directory, and has had no other member. If it has replaced a \
             lost disk, the older data is not here, regardless of the Raft terms: choose the directory of another node."
                .into(),
        );
    } else if found.members.len() > 1 {
        cautions.push(
            "Compare the last entry only with directories of the same history. One that was founded later has none of \
             the older data, unless that was restored into it."
                .into(),
        );
    }
    if found.is_catching_up {
        cautions.push(
            "This node may have lost entries, and has not caught up. Choose it only if no other node has a higher last entry."
                .into(),
        );
    }
    cautions
}

const SALVAGE_HELP: &str = "\
Repairs a data directory with corrupt or missing files so that its node can
start. It keeps the newest intact snapshot and the log that follows it, up to
the first gap, so each database is consistent as of one point in time.
Without --yes, it shows what would be lost and changes nothing.

The original files are first copied to a new folder in DIR. You do not need this
command if the cluster has other voters: the node then salvages its directory at
startup and gets the missing entries from them.";

/// Repair a corrupt data directory, keeping the data that is still intact
#[derive(Args)]
#[command(before_help = SALVAGE_HELP)]
pub(crate) struct Salvage {
    /// Data directory of a stopped node
    #[arg(value_name = "DIR", value_hint = ValueHint::DirPath)]
    directory: PathBuf,
    /// Apply the changes; without this option, the command is a dry run
    #[arg(long)]
    yes: bool,
}

pub(crate) fn salvage(options: &Salvage) -> Result<(), Stop> {
    let found = node::inspect(&options.directory)?;
    show(&found)?;
    if found.damage.is_empty() {
        return say(NOT_DAMAGED);
    }
    say(&match (found.lost_entries, found.last_entry.index) {
        (0, _) => "\nNo entry of the log is known to be lost.".to_owned(),
        (_, 0) => "\nNo entry of the log can be applied: all databases will be empty.".to_owned(),
        (lost, last) => format!(
            "\nThe log is kept up to entry {last}. At least {lost} later entries are lost; most are one transaction each."
        ),
    })?;
    let own = found.node.as_ref().map(|own| own.id);
    let mut others = found.members.iter().filter(|member| Some(member.id) != own);
    if others.any(|member| member.role == NodeRole::Voter) {
        say(
            "The cluster has other voters. This node gets the lost entries from them, and does not vote until then.",
        )?;
    } else if found.lost_entries > 0 {
        // The entries that name a stand-by may be among the lost ones.
        say(
            "If the node has a stand-by, run quorate recover there instead: it may have these entries.",
        )?;
    }
    if !options.yes {
        return say(NOT_DONE);
    }
    match node::salvage(&options.directory)? {
        Some(copy) => say_done(&copy),
        None => say(NOT_DAMAGED),
    }
}

const NOT_DONE: &str = "\nNothing was changed. To do this, add --yes; a copy of the files is kept.";
const NOT_DAMAGED: &str = "\nNo file is damaged, and nothing was changed.";

fn say_done(copy: &Path) -> Result<(), Stop> {
    say(&format!(
        "\nDone. The original files are in {}.",
        copy.display()
    ))
}

/// Prints what a directory has.
fn show(found: &Inspection) -> Result<(), Stop> {
    if let Some(own) = &found.node {
        say(&format!(
            "node        {} at {}",
            own.id,
            escape(&own.address)
        ))?;
    }
    say(&match found.history {
        Some(history) => format!("history     {history}"),
        None => "history     not recorded".to_owned(),
    })?;
    let last = found.last_entry;
    say(&format!(
        "last entry  term {}, index {}",
        last.term, last.index
    ))?;
    for member in &found.members {
        say(&format!(
            "member      {} at {}, {}",
            member.id,
            escape(&member.address),
            member.role
        ))?;
    }
    found
        .damage
        .iter()
        .try_for_each(|damage| say(&format!("damaged     {damage}")))
}

fn refused(message: String) -> Stop {
    Stop::Failure(Error::new(ErrorKind::Node, message))
}
