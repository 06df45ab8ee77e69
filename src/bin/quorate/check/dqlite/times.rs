//! Reports the columns whose times do not compare as texts, because they have several formats or are not in UTC.

use std::time::Duration;

use quorate::{Config, Connection, Pool, Result};

use crate::check::{Options, Report};
use crate::common::with_time_limit;
use crate::convert_times::columns::{Catalog, Column, as_stored, command, quoted};

/// The least time for reading a table.
const PATIENCE: Duration = Duration::from_secs(30);
/// The most formats that are named.
const SHOWN: usize = 4;

pub(super) fn check(config: &Config, leader: &str, options: &Options, report: &mut Report) {
    if options.no_compare {
        return;
    }
    let mut read = || {
        let config = with_time_limit(&config.with_host(leader), PATIENCE.max(options.timeout))?;
        let pool = Pool::with_config(as_stored(&config)?)?;
        let mut connection = pool.acquire()?;
        let catalog = Catalog::read(&mut connection)?;
        for table in catalog
            .columns
            .chunk_by(|one, next| one.table == next.table)
        {
            if let Err(error) = check_table(&mut connection, &catalog, table, report) {
                let text = format!("its times are not checked: {}", error.message());
                report.skipped(&table[0].table, text);
            }
        }
        Ok::<_, quorate::Error>(())
    };
    if let Err(error) = read() {
        let text = format!("the columns cannot be listed: {}", error.message());
        report.skipped("times", text);
    }
}

fn check_table(
    connection: &mut Connection,
    catalog: &Catalog,
    table: &[Column],
    report: &mut Report,
) -> Result<()> {
    let formats = table.iter().map(|column| {
        let format = column.of_time(&format!(
            "CASE WHEN typeof({})='integer' THEN 'Unix time' WHEN length(local)=10 THEN 'YYYY-MM-DD'||zone \
             ELSE 'YYYY-MM-DD'||substr(stored,11,1)||substr('hh:mm:ss',1,length(local)-11)||zone END",
            column.sql()
        ));
        format!("group_concat(DISTINCT {format})")
    });
    let formats = Vec::from_iter(formats).join(",");
    let sql = format!("SELECT {formats} FROM {}", quoted(&table[0].table));
    let mut rows = connection.query(sql, ())?;
    let Some(row) = rows.next()? else {
        return Ok(());
    };
    for (index, column) in table.iter().enumerate() {
        let found: Option<String> = row.get(index)?;
        let mut formats = Vec::from_iter(found.iter().flat_map(|all| all.split(',')));
        formats.sort_unstable();
        let text = match formats[..] {
            [] => continue,
            [only] if !only.ends_with(|c: char| c.is_ascii_digit()) || only.ends_with("00:00") => {
                continue;
            }
            [only] => {
                format!("its times are not in UTC, as those that the driver sends are: {only}")
            }
            _ => format!(
                "its times have {} formats, which do not compare with each other: {}",
                formats.len(),
                formats[..formats.len().min(SHOWN)].join(", ")
            ),
        };
        let advice = format!("convert it: {}", command(&catalog.tied(column)));
        report.warning("time-formats", &column.to_string(), text, advice);
    }
    Ok(())
}
