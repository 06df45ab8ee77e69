//! `quorate certificates --list`: what a CA file trusts and revokes.

use std::path::Path;
use std::time::SystemTime;

use chrono::{DateTime, Datelike, Utc};
use quorate::tls_contents::{self, Kind, digest_of};

use crate::common::{Stop, say, tell};
use crate::sql::output::text::escape;

/// A later year stands for none.
const LAST_YEAR: i32 = 4000;

pub(super) fn run(ca: &Path) -> Result<(), Stop> {
    let entries = tls_contents::read(ca)?;
    for entry in &entries {
        let verb = match entry.kind {
            Kind::Trusted => "trusts",
            Kind::RoleIssuer => "trusts for roles",
            Kind::Revoked => "revokes",
            Kind::List if entry.fault.is_some() => "ignores the list of",
            Kind::List => "revokes by the list of",
        };
        let end = DateTime::from_timestamp(entry.dates.1, 0).filter(|end| end.year() < LAST_YEAR);
        let end = match end {
            None => "never expires".into(),
            Some(end) if end < DateTime::<Utc>::from(SystemTime::now()) => {
                format!("expired {}", end.date_naive())
            }
            Some(end) => format!("expires {}", end.date_naive()),
        };
        let name = escape(&entry.name);
        say(&format!("{verb:<22}  {name:<24}  {end}"))?;
    }
    say(&format!("digest {}", digest_of(&entries)))?;
    for entry in &entries {
        if let Some((fault, cure)) = &entry.fault {
            let title = escape(&entry.title());
            tell(&format!("quorate: warning: {title} {fault}: {cure}"));
        }
    }
    Ok(())
}
