//! Multiplexing with an event loop
//!
//! Calls on a pool share connections automatically; see the option `multiplexing`. These functions are for a runtime
//! that schedules its own threads, such as Go's, whose callers should not block inside the library while they wait for
//! a connection. The binding queues their statements, polls one file descriptor, and collects the results.

use std::collections::BTreeMap;
use std::ffi::c_char;
use std::os::fd::AsRawFd;
use std::ptr::null_mut;
use std::sync::Arc;

use crate::api::pool::Pool;
use crate::connection::dispatch;
use crate::error::{Error, ErrorKind};
use crate::ffi::boundary::{Out, answer, borrow, boundary, free, give};
use crate::ffi::cancel::{QUORATE_TIMEOUT_DEFAULT, bounds, quorate_cancel};
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::rows::quorate_rows;
use crate::ffi::shared_connection::SharedConnection;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::{quorate_value, with_params};
use crate::ffi::view::{slice_mut, text};
use crate::lock::{Mutex, MutexGuard};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::{Deadline, Moment};
use crate::pool::announcer::Announcer;
use crate::pool::capabilities::Wanted;
use crate::pool::multiplex::runner;
use crate::pool::ticket::Caller;
use crate::process;
use crate::value::params::Params;

/// A set of statements that were queued with `quorate_pool_queue` and not finished yet. They may belong to different
/// pools. Any thread may use it, and several threads at once.
pub struct quorate_pending {
    announcer: Arc<Announcer>,
    statements: Mutex<BTreeMap<u64, Queued>>,
    process: u32,
}

struct Queued {
    ticket: runner::Queued,
    began: Moment,
    send_by: Deadline,
    deadline: Deadline,
    pool: Pool,
}

impl quorate_pending {
    fn check_process(&self) -> FfiResult<()> {
        if process::id() != self.process {
            let text =
                "the handle was made before the process was forked; make a new one in the child";
            return Err(Error::new(ErrorKind::Forked, text).into());
        }
        Ok(())
    }

    fn statements(&self) -> FfiResult<MutexGuard<'_, BTreeMap<u64, Queued>>> {
        self.check_process().map(|()| self.statements.lock())
    }
}

/// Reports whether the pool can multiplex statements on a shared connection, as far as is known so far. Returns false
/// for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_multiplexes(pool: *const quorate_pool) -> bool {
    answer(false, || {
        Some(pool.as_ref()?.pool().inner().timings.is_on())
    })
}

/// Creates an empty set of pending statements. It uses a file descriptor.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_new(
    out_pending: *mut *mut quorate_pending,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_pending, "out_pending"), || {
        Ok(give(quorate_pending {
            announcer: Arc::new(Announcer::new()?),
            statements: Mutex::default(),
            process: process::id(),
        }))
    })
}

/// Returns a file descriptor that becomes readable when `quorate_pending_ended` has tags to return. It is non-blocking
/// and belongs to `pending`. In an event loop, register a duplicate of it (`dup`). Returns -1 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_descriptor(pending: *const quorate_pending) -> i32 {
    answer(-1, || {
        Some(pending.as_ref()?.announcer.descriptor().as_raw_fd())
    })
}

/// Queues a statement to run on a shared connection, if it would otherwise have to wait for a connection of the pool.
/// Never blocks. If `out_queued` gets false, nothing was done, and you should run the statement in the usual way.
/// Otherwise you must call `quorate_pending_finish` later.
///
/// `tag` is a number that you choose to identify the statement; it must be unique in `pending`. Set `wants_rows` to
/// true to run it like `quorate_pool_query`, or to false to run it like `quorate_pool_exec`. `params` may be NULL if
/// `params_len` is 0.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_queue(
    pool: *const quorate_pool,
    sql: *const c_char,
    sql_len: usize,
    params: *const quorate_value,
    params_len: usize,
    wants_rows: bool,
    timeout_ms: i64,
    pending: *const quorate_pending,
    tag: u64,
    out_queued: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_queued, "out_queued"), || {
        let (pool, pending) = (borrow(pool, "pool")?.pool(), borrow(pending, "pending")?);
        let sql = text(sql, sql_len, "sql")?;
        let inner = pool.inner();
        inner.check_open()?;
        if pending.statements()?.contains_key(&tag) {
            return Err(Failure::misuse(format!(
                "a statement with the tag {tag} is already queued; use a unique tag"
            )));
        }
        let (deadline, _) = inner.begin(bounds(timeout_ms, std::ptr::null())?.deadline, None);
        let began = Moment::now();
        let send_by = deadline.min(Deadline::begin_at(began, inner.config.pool.acquire_timeout));
        with_params(params, params_len, |params| {
            let wanted = if wants_rows {
                Wanted::Rows
            } else {
                Wanted::Count
            };
            let caller = Caller::Host(Arc::clone(&pending.announcer), tag);
            let Some(ticket) = inner.queue_for_host((sql, params, wanted), send_by, caller) else {
                return Ok(false);
            };
            let pool = pool.clone();
            let queued = Queued {
                ticket,
                began,
                send_by,
                deadline,
                pool,
            };
            pending.statements()?.insert(tag, queued);
            Ok(true)
        })
    })
}

/// Moves up to `tags_len` tags of completed statements into `tags`, and their number into `out_count`. Never blocks.
/// Before you wait again, call it until it returns fewer than `tags_len` tags. A tag may be reported before
/// `quorate_pool_queue` has returned, or after `quorate_pending_finish` was called for it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_ended(
    pending: *const quorate_pending,
    tags: *mut u64,
    tags_len: usize,
    out_count: *mut usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_count, "out_count"), || {
        let pending = borrow(pending, "pending")?;
        pending.check_process()?;
        Ok(pending.announcer.take(slice_mut(tags, tags_len, "tags")?))
    })
}

/// Returns the result of a queued statement as rows, or its error. Waits for the statement if it has not completed,
/// within the timeout given to `quorate_pool_queue`. The rows are in memory and hold no connection. `cancel` may be
/// NULL.
///
/// If `out_rows` gets NULL without an error, the statement was not applied, and you should run it in the usual way with
/// the remaining timeout.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_finish(
    pending: *const quorate_pending,
    tag: u64,
    cancel: *const quorate_cancel,
    out_rows: *mut *mut quorate_rows,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_rows, "out_rows"), || {
        let queued = borrow(pending, "pending")?.statements()?.remove(&tag);
        let queued = queued
            .ok_or_else(|| Failure::misuse(format!("no statement with the tag {tag} is queued")))?;
        let (inner, cancel) = (
            queued.pool.inner(),
            bounds(QUORATE_TIMEOUT_DEFAULT, cancel)?.cancel,
        );
        let call = Call::within(queued.deadline, cancel);
        let until_sent = Call {
            closing: Some(&inner.closing),
            ..call.at_most(queued.send_by)
        };
        let running = cancel.and_then(CancelHandle::enter);
        let Some(answer) = queued.ticket.wait(inner, &until_sent, &call) else {
            return Ok(null_mut());
        };
        drop(running);
        let statement = &queued.ticket.request().statement;
        let connection = statement.params.with_values(|params| {
            dispatch::answered(inner, (&statement.sql, params), answer, queued.began)
        })?;
        quorate_rows::of(&mut SharedConnection::new(&queued.pool, connection).enter()?)
    })
}

/// Frees a handle. Statements that have not been sent yet will never be sent; the outcome of the others is unknown.
/// NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_free(pending: *mut quorate_pending) {
    free(pending)
}
