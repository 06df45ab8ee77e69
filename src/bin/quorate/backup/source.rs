//! Which backups of a folder are of one source: the same databases of the same cluster, whatever its addresses have become.

use std::fmt;

use crate::sql::output::text::escape;

/// The source in a manifest: `cluster ID at PLACE (DATABASES)`, of which only the place is always there.
#[derive(Clone, PartialEq)]
pub(super) struct Source {
    /// The place and the databases.
    name: String,
    /// Backups of a directory, of another dqlite, and of releases before 0.6 have none.
    cluster: Option<u64>,
}

impl Source {
    pub(super) fn new(place: &str, databases: &[String], cluster: Option<u64>) -> Source {
        let name = escape(&match databases {
            [] => place.to_owned(),
            _ => format!("{place} ({})", databases.join(", ")),
        });
        Source { name, cluster }
    }

    pub(super) fn parse(text: &str) -> Source {
        let parts = text
            .strip_prefix("cluster ")
            .and_then(|rest| rest.split_once(" at "));
        let parts = parts.and_then(|(id, name)| Some((name, Some(id.parse().ok()?))));
        let (name, cluster) = parts.unwrap_or((text, None));
        let name = name.to_owned();
        Source { name, cluster }
    }

    /// Returns the place and the databases.
    fn parts(&self) -> (&str, &str) {
        self.name.split_once(" (").unwrap_or((&self.name, ""))
    }

    fn addresses(&self) -> impl Iterator<Item = &str> {
        let list = self.parts().0.strip_prefix("dqlite://");
        list.into_iter().flat_map(|list| list.split(','))
    }

    /// A cluster that was recovered or restored at the same addresses has a new ID, and goes on with the backups of the old one.
    fn is_same(&self, other: &Source) -> bool {
        let is_same_cluster = match (self.cluster, other.cluster) {
            (Some(one), Some(other)) => one == other,
            _ => (self.addresses()).any(|one| other.addresses().any(|other| one == other)),
        };
        self.name == other.name || is_same_cluster && self.parts().1 == other.parts().1
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cluster {
            Some(id) => write!(f, "cluster {id} at {}", self.name),
            None => f.write_str(&self.name),
        }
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
        if is_same && !self.0.contains(&source) {
            self.0.push(source);
        }
        is_same
    }
}
