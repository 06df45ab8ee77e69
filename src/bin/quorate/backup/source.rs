//! Which backups of a folder are of one source: the same databases of the same cluster, whatever its addresses have become.

use std::fmt;

use quorate::dqlite::store::NodeInfo;

use crate::sql::output::text::escape;

/// A cluster's ID, and the id and the address of each member. That of a directory has no members.
#[derive(Clone, PartialEq)]
pub(super) struct Cluster(u64, Vec<(u64, String)>);

impl Cluster {
    pub(super) fn new(id: u64, members: &[NodeInfo]) -> Cluster {
        let member = |node: &NodeInfo| (node.id, escape(&node.address).replace([' ', ','], "_"));
        Cluster(id, members.iter().map(member).collect())
    }

    pub(super) fn of_directory(self) -> Cluster {
        Cluster(self.0, Vec::new())
    }

    fn parse(text: &str) -> Option<Cluster> {
        let text = text.strip_prefix("cluster ")?;
        let Some((id, members)) = text.split_once(" of ") else {
            return Some(Cluster(text.parse().ok()?, Vec::new()));
        };
        let member = |text: &str| {
            let (id, address) = text.split_once('=')?;
            Some((id.parse().ok()?, address.to_owned()))
        };
        let members = members.split(',').map(member).collect::<Option<_>>()?;
        Some(Cluster(id.parse().ok()?, members))
    }

    fn shares_an_address(&self, other: &Cluster) -> bool {
        (self.1.iter()).any(|(_, address)| other.1.iter().any(|(_, other)| address == other))
    }

    /// A copy of a directory has the ID too. It shows by a node that has another address, while no member has stayed.
    fn is_same(&self, other: &Cluster) -> bool {
        let has_id = |(id, _): &(u64, String)| other.1.iter().any(|(other, _)| id == other);
        let has_stayed = self.1.iter().any(|member| other.1.contains(member));
        self.0 == other.0 && (has_stayed || !self.1.iter().any(has_id))
    }
}

/// The source in a manifest: `cluster ID of NODE=ADDRESS,… at PLACE (DATABASES)`, of which only the place is always there.
#[derive(Clone, PartialEq)]
pub(super) struct Source {
    /// The place and the databases.
    name: String,
    /// Backups of another dqlite and of releases before 0.6 have none, nor have those of a directory before 0.7.
    cluster: Option<Cluster>,
}

impl Source {
    pub(super) fn new(place: &str, databases: &[String], cluster: Option<Cluster>) -> Source {
        let name = escape(&match databases {
            [] => place.to_owned(),
            _ => format!("{place} ({})", databases.join(", ")),
        });
        Source { name, cluster }
    }

    pub(super) fn parse(text: &str) -> Source {
        let parts = text.split_once(" at ");
        let parts = parts.and_then(|(cluster, name)| Some((name, Some(Cluster::parse(cluster)?))));
        let (name, cluster) = parts.unwrap_or((text, None));
        let name = name.to_owned();
        Source { name, cluster }
    }

    pub(super) fn id(&self) -> Option<u64> {
        self.cluster.as_ref().map(|cluster| cluster.0)
    }

    /// Returns the place and the databases.
    fn parts(&self) -> (&str, &str) {
        self.name.split_once(" (").unwrap_or((&self.name, ""))
    }

    fn addresses(&self) -> Vec<&str> {
        let list = self.parts().0.strip_prefix("dqlite://");
        list.into_iter().flat_map(|list| list.split(',')).collect()
    }

    /// Reports whether one list has all of the other, or both have most of their addresses in common.
    fn shares_addresses(&self, other: &Source) -> bool {
        let (one, other) = (self.addresses(), other.addresses());
        let shared = one.iter().filter(|address| other.contains(address)).count();
        shared > 0 && shared == one.len().min(other.len())
            || 2 * shared > one.len().max(other.len())
    }

    fn is_same(&self, other: &Source) -> bool {
        let is_same_cluster = match (&self.cluster, &other.cluster) {
            // Copies of a directory have the same ID, so its path names it.
            (Some(one), Some(other)) if !one.1.is_empty() && !other.1.is_empty() => {
                one.is_same(other)
            }
            _ => self.name == other.name || self.shares_addresses(other),
        };
        is_same_cluster && self.parts().1 == other.parts().1
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Cluster(id, members)) = &self.cluster {
            let members: Vec<_> = (members
                .iter()
                .map(|(id, address)| format!("{id}={address}")))
            .collect();
            let of = if members.is_empty() { "" } else { " of " };
            write!(f, "cluster {id}{of}{} at ", members.join(","))?;
        }
        f.write_str(&self.name)
    }
}

/// The names that one source has had.
pub(super) struct Lineage(Vec<Source>);

impl Lineage {
    pub(super) fn of(latest: Source) -> Lineage {
        Lineage(vec![latest])
    }

    /// Reports whether the source in a manifest belongs to it. Backups must be given from the newest to the oldest.
    pub(super) fn admits(&mut self, text: &str) -> bool {
        let source = Source::parse(text);
        let is_same = self.0.iter().any(|known| known.is_same(&source));
        // A cluster that was recovered or restored at the same addresses has a new ID, and goes on with the backups of the old one.
        let has_replaced = |known: &Source| {
            let clusters = known.cluster.as_ref().zip(source.cluster.as_ref());
            known.name == source.name
                && clusters.is_some_and(|(new, old)| new.shares_an_address(old))
        };
        let is_predecessor = source.name == self.0[0].name || self.0.iter().any(has_replaced);
        if is_same && !self.0.contains(&source) {
            self.0.push(source);
        }
        is_same || is_predecessor
    }
}
