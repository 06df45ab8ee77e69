//! `last_insert_rowid()` and `changes()`, which a held connection carries from its session through a group to its next one.

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::{ExecResult, Session, read_rows};
use crate::value::ValueRef;

/// Returns the counters of a session, or `None` if no other one could be given them.
pub(crate) fn take(session: &mut dyn Session, call: &Call<'_>) -> Result<Option<ExecResult>> {
    let mut counters = None;
    if (session.single_writer()).is_some_and(|writer| writer.has_turns()) {
        read_rows(
            session,
            "SELECT last_insert_rowid(), changes()",
            call,
            |row| {
                if let [ValueRef::Int(id), ValueRef::Int(changes)] = row {
                    counters = Some(ExecResult {
                        last_insert_id: *id,
                        rows_affected: changes.unsigned_abs(),
                    });
                }
            },
        )?;
    }
    Ok(counters)
}

/// Gives a session the counters that were taken along, if there are any.
#[inline]
pub(crate) fn restore(
    counters: &mut Option<ExecResult>,
    session: &mut dyn Session,
    call: &Call<'_>,
) -> Result<()> {
    if let Some(taken) = *counters
        && let Some(writer) = session.single_writer()
    {
        writer.set_counters(taken, call)?;
        *counters = None;
    }
    Ok(())
}
