//! Reads refinery's table of applied migrations.

use refinery_core::Migration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::connection::Connection;
use crate::error::Result;
use crate::value::convert::conversion_error;

/// `query` selects the version, the name, the time and the checksum.
pub(super) fn read(connection: &mut Connection, query: &str) -> Result<Vec<Migration>> {
    let rows = connection.query(query, ())?.mapped(|row| {
        let (version, name, at, checksum): (_, String, &str, &str) = row.read()?;
        match (OffsetDateTime::parse(at, &Rfc3339), checksum.parse()) {
            (Ok(at), Ok(checksum)) => Ok(Migration::applied(version, name, at, checksum)),
            _ => Err(conversion_error(format!(
                "the record of migration {version} has applied_on {at:?} and checksum {checksum:?}; correct it to a time in RFC \
                 3339 and a number"
            ))),
        }
    });
    rows.collect()
}
