//! Chooses the way of a statement whose caller is promised no particular connection.
//!
//! | way | if | who runs it |
//! | --- | --- | --- |
//! | in a group | it is a write that meets others, on a dqlite that shares no commits itself | `group`, in one transaction with them |
//! | in a round | it would wait for a connection | `pool/multiplex`, in one round trip with others |
//! | alone | otherwise, and whenever a group or a round returns it as not applied | its caller |
//!
//! The first two give the caller a [`Ticket`](crate::pool::ticket::Ticket), and then an [`Answer`].

use std::sync::Arc;
use std::time::Duration;

use crate::config::GroupCommit;
use crate::connection::group::{Turn, join, takes_turns};
use crate::connection::recovery::RecoveringSession;
use crate::connection::reporter::{self, Reporter};
use crate::connection::{Connection, Found};
use crate::error::Result;
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::answer::Answer;
use crate::pool::capabilities::Wanted;
use crate::pool::driver::{ExecResult, RoutingHint};
use crate::pool::inner::PoolInner;
use crate::sql::Text;
use crate::system;
use crate::value::params::ParamsRef;

/// Runs a text, and discards its rows.
pub(crate) fn exec(
    pool: &Arc<PoolInner>,
    sql: &str,
    params: ParamsRef<'_>,
    mut deadline: Option<Deadline>,
    cancel: Option<&CancelHandle>,
) -> Result<ExecResult> {
    let (mut waited, mut reporter) = (Duration::ZERO, Reporter::of(pool, cancel));
    let (hint, text) = (RoutingHint::Statement(sql, params), &Text::new(sql));
    let may_join = pool.group_commit() != GroupCommit::Off && takes_turns(pool, text);
    let may_join = may_join && pool.check_open().is_ok();
    // Most writes meet no other one, and need no deadline before their checkout.
    let mut turn = may_join.then(|| pool.groups.try_alone()).flatten();
    if may_join && turn.is_none() {
        let _running = cancel.and_then(CancelHandle::enter);
        let call = Call::within(*deadline.insert(pool.begin(deadline, None).0), cancel);
        match join(pool, sql, params, &call, &mut reporter, || Some(0)) {
            Turn::Done(mut answer) => {
                let result = answer.end();
                if let Some(reporter) = &mut reporter {
                    reporter.report_alone(hint, reporter::changed(&result));
                }
                return result;
            }
            Turn::Alone(alone, time) => (turn, waited) = (alone, time),
        }
    }
    let find = |call: &Call<'_>, now| find(pool, (sql, params, Wanted::Count), call, now);
    let mut connection = Connection::check_out_by(pool, hint, deadline, cancel, reporter, find)?;
    connection.session.waited = waited;
    let result = connection.reported(sql, Some(params), |connection| {
        connection.check_pool_call(text)?;
        match &mut connection.session.answer {
            Some(answer) => answer.end(),
            None => connection.run(text, |session, call| session.exec(text, params, call)),
        }
    });
    // The next write finds the session in the pool.
    drop(connection);
    drop(turn);
    result
}

/// Runs a query, and returns the connection from which its rows are read. It must run nothing else.
#[inline]
pub(crate) fn query(
    pool: &Arc<PoolInner>,
    (sql, params): (&str, ParamsRef<'_>),
    wanted: Wanted,
    deadline: Option<Deadline>,
    cancel: Option<&CancelHandle>,
) -> Result<Connection> {
    let (hint, reporter) = (
        RoutingHint::Statement(sql, params),
        Reporter::of(pool, cancel),
    );
    let find = |call: &Call<'_>, now| find(pool, (sql, params, wanted), call, now);
    let mut connection = Connection::check_out_by(pool, hint, deadline, cancel, reporter, find)?;
    if let Err(error) = connection.check_pool_call(&Text::new(sql)) {
        connection.report_begin(sql, Some(params));
        connection.report_rows(Some(&error));
        return Err(error);
    }
    match wanted {
        _ if connection.session.answer.is_some() => begin_answer(&mut connection, sql, params),
        Wanted::FirstRow => connection.start_first(sql, params),
        Wanted::Rows | Wanted::Count => connection.start_query(sql, params),
    }?;
    Ok(connection)
}

/// Like [`query`], for a statement that a host has queued at `began`, and whose answer has come.
pub(crate) fn answered(
    pool: &Arc<PoolInner>,
    (sql, params): (&str, ParamsRef<'_>),
    answer: Box<Answer>,
    began: Moment,
) -> Result<Connection> {
    let (found, mut reporter) = (Found::Answer(answer), Reporter::since(pool, began));
    if let Some(reporter) = &mut reporter {
        reporter.found(system::now(), Some(&found));
    }
    let session = RecoveringSession::new(pool, found, reporter);
    let mut connection = Connection::new(session, Default::default(), None, Deadline::NONE);
    begin_answer(&mut connection, sql, params)?;
    Ok(connection)
}

/// Checks out a connection, unless the statement would wait for one and a round runs it.
#[inline]
fn find(
    pool: &Arc<PoolInner>,
    (sql, params, wanted): (&str, ParamsRef<'_>, Wanted),
    whole: &Call<'_>,
    now: Moment,
) -> Result<Found> {
    let (hint, call) = (
        RoutingHint::Statement(sql, params),
        pool.for_checkout(whole, now),
    );
    let mut route = match pool.lease_idle(hint, true, &call, now) {
        Ok(Ok(lease)) => return Ok(Found::Lease(lease)),
        Ok(Err(route)) => Ok(route),
        Err(error) => Err(error),
    };
    if let Ok(Some(first)) = &route
        && let Some(queued) = pool.queue_at(first, (sql, params, wanted), &call)
    {
        if let Some(answer) = queued.wait(pool, &call, whole) {
            return Ok(Found::Answer(answer));
        }
        route = Ok(None);
    }
    (pool.lease_after_search(hint, &call, now, route)).map(Found::Lease)
}

fn begin_answer(connection: &mut Connection, sql: &str, params: ParamsRef<'_>) -> Result<()> {
    connection.report_begin(sql, Some(params));
    let begun = (connection.session.answer.as_deref_mut()).map_or(Ok(()), Answer::begin);
    connection.report_rows(begun.as_ref().err());
    begun
}
