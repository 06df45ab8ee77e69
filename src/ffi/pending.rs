//! Sharing connections without waiting in the library
//!
//! The calls of a pool share connections by themselves; see the option `multiplexing`. These functions are for a host that
//! schedules its own threads, such as Go, and keeps the callers that would wait for a connection outside of the library. It
//! queues their statements, waits for one descriptor, and takes the results.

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

/// The statements that a host has queued and not finished, of any pools. Any thread may use it, and several at once.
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

/// Reports whether statements of the pool may share a connection at all, as far as is known yet. Returns false for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_multiplexes(pool: *const quorate_pool) -> bool {
    answer(false, || {
        Some(pool.as_ref()?.pool().inner().timings.is_on())
    })
}

/// Makes a handle without statements. It takes a file descriptor.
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

/// Returns a descriptor that becomes readable when `quorate_pending_ended` has tags. It does not block and belongs to
/// `pending`: register a duplicate in an event loop. Returns -1 for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_descriptor(pending: *const quorate_pending) -> i32 {
    answer(-1, || {
        Some(pending.as_ref()?.announcer.descriptor().as_raw_fd())
    })
}

/// Queues a statement that would wait for a connection of the pool, to share one. Never blocks. If `out_queued` gets
/// false, nothing was done, and the statement is to be run as usual. Otherwise `quorate_pending_finish` must follow.
///
/// `tag` is the host's number for the statement, which no other one in `pending` may have. `wants_rows` says whether the
/// call stands for `quorate_pool_query` or for `quorate_pool_exec`. `params` may be NULL if `params_len` is 0.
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
                "a statement with the tag {tag} is queued already"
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

/// Moves up to `tags_len` tags of statements that have ended into `tags`, and their number into `out_count`. Never blocks.
/// Call it until it gives fewer than that, before you wait again. A tag may come before `quorate_pool_queue` has
/// returned, and after its statement was finished.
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

/// Returns the result of a queued statement as rows, or its error. Waits for it if it has not ended, within the timeout of
/// `quorate_pool_queue`. The rows are in memory and hold no connection. `cancel` may be NULL.
///
/// If `out_rows` gets NULL without an error, the statement was not applied, and is to be run as usual in the time that is left.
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

/// Frees a handle. Its statements that were not sent never are; the outcome of the others is unknown. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pending_free(pending: *mut quorate_pending) {
    free(pending)
}
