//! `.watch QUERY`, which shows the rows of a query again whenever they change.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::thread::sleep;
use std::time::{Duration, Instant};

use quorate::{CancelHandle, Connection, Deadline, Outcome, Value, ValueRef};

use super::fault::Fault;
use super::output::Output;
use super::shell::{Shell, is_reading, values};

/// The least time from one run of the query to the next. Each write to the database may have changed its rows.
const INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn run(shell: &mut Shell, words: &[&str]) -> Result<(), Fault> {
    let sql = words[0];
    if !is_reading(sql) {
        let message = "give a query that only reads, as in .watch SELECT * FROM job";
        return Err(Fault::Command(message.into()));
    }
    if shell.in_transaction() {
        let message = "a transaction sees no changes of others: run COMMIT or ROLLBACK first";
        return Err(Fault::Command(message.into()));
    }
    let handle = CancelHandle::new();
    let pool = shell.pool.cancel_with(&handle).within(shell.deadline());
    let watch = shell.interrupt.during(handle.clone(), || pool.watch(&[]))?;
    // A pager would keep the next rows from being shown.
    let pager = std::mem::take(shell.output.pager());
    let mut shown = None;
    let mut show_changes = || loop {
        let next = Instant::now() + INTERVAL;
        let (connection, interrupt, output) = shell.connection_and_output()?;
        let show = connection.cancel_handle();
        interrupt.during(show, || {
            show_if_changed(connection, sql, output, &mut shown)
        })?;
        if interrupt.was_pressed() {
            return Err(Fault::Cancelled(Outcome::NotSent));
        }
        interrupt.during(handle.clone(), || {
            sleep(next.saturating_duration_since(Instant::now()));
            watch.wait(Deadline::NONE)
        })?;
    };
    let ended: Result<(), Fault> = show_changes();
    *shell.output.pager() = pager;
    match ended {
        // That is how it is meant to end.
        Err(Fault::Cancelled(_)) => Ok(()),
        ended => ended,
    }
}

/// `shown` is the hash of the last rows that were shown.
fn show_if_changed(
    connection: &mut Connection,
    sql: &str,
    output: &mut Output,
    shown: &mut Option<u64>,
) -> Result<(), Fault> {
    let mut rows = connection.query(sql, ())?;
    let columns = rows.columns().clone();
    let names: Vec<_> = columns.names().collect();
    let (mut all, mut hasher) = (Vec::new(), DefaultHasher::new());
    names.hash(&mut hasher);
    while let Some(row) = rows.next()? {
        let values = values(&row)?;
        format!("{values:?}").hash(&mut hasher);
        all.push(values.iter().map(ValueRef::to_owned).collect::<Vec<_>>());
    }
    if shown.replace(hasher.finish()) != Some(hasher.finish()) {
        let all = all
            .iter()
            .map(|row| row.iter().map(Value::as_ref).collect::<Vec<_>>());
        output.write(&names, all)?;
    }
    Ok(())
}
