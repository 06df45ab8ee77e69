//! The choice between the two ways in which the engine takes the pages of a file.
//!
//! [Steps](Load) need little memory, but an empty database that nobody writes to. [One commit](Replacement) needs neither.

use crate::api::restore::Copy;
use crate::api::restore::pages::{Pages, UTF_8};
use crate::api::restore::staging::{self, Acquire};
use crate::dqlite::ClusterClient;
use crate::dqlite::copies::Restoring;
use crate::dqlite::copies::load::Load;
use crate::dqlite::copies::replace::{Replacement, unsupported};
use crate::error::{ErrorKind, Outcome, Result};
use crate::receipts::table::NAME as RECEIPTS;

pub(super) struct ByPages<'a> {
    pub(super) client: &'a ClusterClient,
    pub(super) name: &'a str,
    pub(super) how: Restoring,
    pub(super) acquire: Acquire<'a>,
}

impl ByPages<'_> {
    /// Returns false, and leaves the database empty, if the file has to be replayed as SQL.
    pub(super) fn load(&self, pages: Option<&Pages>, copy: &mut Copy<'_>) -> Result<bool> {
        let ByPages {
            client,
            name,
            how,
            acquire,
        } = *self;
        let encoding = pages.map(Pages::encoding).transpose()?.flatten();
        let Some((pages, encoding)) = pages.zip(encoding) else {
            let cause = "the file has another page size than 4096 (PRAGMA page_size, VACUUM) or reserved bytes";
            return if how.replaces {
                Err(unsupported(cause))
            } else {
                Ok(false)
            };
        };
        let (count, read) = (pages.count, &|number| pages.read(number));
        let mut progress = |done: u32| {
            let rows = u128::from(copy.total) * u128::from(done) / u128::from(count);
            (copy.progress)(rows as u64, copy.total);
        };
        let objection = &self.objection(encoding);
        let at_once = Replacement {
            client,
            name,
            objection,
            count,
            read,
        };
        if how.replaces {
            return at_once.run(progress).map(|()| true);
        }
        if copy.objects.is_empty() || encoding != UTF_8 && !how.is_backup {
            return Ok(false);
        }
        let version_if_empty = || {
            let version = staging::version_if_empty(&mut acquire()?, name);
            version.map_err(|error| error.with_outcome(Outcome::Rejected))
        };
        let version = version_if_empty()?;
        if encoding != UTF_8 {
            return match at_once.run(progress) {
                Err(error) if error.outcome() == Outcome::Rejected && !error.ends_call() => {
                    (client.config_of(name)?.logger).warn(format_args!(
                        "{name} is restored as SQL, and may not keep the encoding {encoding}: {}",
                        error.message()
                    ));
                    Ok(false)
                }
                done => done.map(|()| true),
            };
        }
        match (Load {
            client,
            name,
            version,
        })
        .run(count, read, &mut progress)
        {
            // A program with `exactly_once` creates its table of receipts, even if all its writes fail.
            Err(changed)
                if (changed.kind(), changed.outcome())
                    == (ErrorKind::Misuse, Outcome::Rejected)
                    && version_if_empty().is_ok() =>
            {
                match at_once.run(progress) {
                    Err(error) if error.kind() == ErrorKind::Unsupported => Err(changed),
                    done => done.map(|()| true),
                }
            }
            done => done,
        }
    }

    /// A connection that has read a schema cannot read one of another encoding (`sqlite3InitOne`).
    fn objection(&self, encoding: &str) -> String {
        let replaces = u8::from(self.how.replaces);
        format!(
            "SELECT CASE WHEN NOT {replaces} AND EXISTS (SELECT 1 FROM sqlite_master WHERE tbl_name NOT GLOB 'sqlite_*' \
             AND tbl_name <> '{RECEIPTS}') THEN 'is not empty: restore into a new one' \
             WHEN encoding <> '{encoding}' AND EXISTS (SELECT 1 FROM sqlite_master) \
             THEN 'has the encoding ' || encoding || ', and the file {encoding}: restore it under another name' \
             ELSE '' END FROM pragma_encoding"
        )
    }
}
