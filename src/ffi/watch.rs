//! Watches
//!
//! A watch waits until tables of a dqlite database have changed, whoever writes them. Begin the watch, then read, then wait: no
//! change gets in between. All watches of a pool share one more connection and one thread.

use std::ffi::c_char;

use crate::api::watch::Watch;
use crate::ffi::boundary::{Out, borrow, boundary, free, give};
use crate::ffi::cancel::{bounds, quorate_cancel};
use crate::ffi::error::quorate_error;
use crate::ffi::pool::quorate_pool;
use crate::ffi::status::{FfiResult, quorate_status};
use crate::ffi::view::{slice, text};

/// A watch of some tables. It keeps its pool open, as a clone of that does. Any thread may use it; if several wait, a change wakes one.
pub struct quorate_watch {
    watch: Watch,
}

/// Begins to watch tables or views, whose names are NUL-terminated and not quoted. With a `tables_len` of 0, `tables` may be NULL,
/// and the watch is for the whole database. The timeout and `cancel`, which may be NULL, are only for this call.
///
/// An unknown table is SQLite's error. Returns `QUORATE_STATUS_UNSUPPORTED` with PostgreSQL and Picodata.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_pool_watch(
    pool: *const quorate_pool,
    tables: *const *const c_char,
    tables_len: usize,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_watch: *mut *mut quorate_watch,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_watch, "out_watch"), || {
        let pool = borrow(pool, "pool")?;
        let names = slice(tables, tables_len, "tables")?.iter();
        let names = names.map(|&name| text(name, usize::MAX, "the name of a table"));
        let names = names.collect::<FfiResult<Vec<_>>>()?;
        let watch = pool.within(&bounds(timeout_ms, cancel)?).watch(&names)?;
        Ok(give(quorate_watch { watch }))
    })
}

/// Sets `out_changed` to true as soon as the tables may have changed since the watch began or last said so, and to false after
/// `timeout_ms`. The pool's next read sees the change. `cancel` may be NULL.
///
/// Any doubt counts as a change: a failover, a restore, a changed schema, or a leader that does not answer. At the timeout the leader
/// has 100 ms to confirm that nothing has changed. Returns `QUORATE_STATUS_CLOSED` once the watch or its pool is closed. No
/// change is lost by an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_watch_wait(
    watch: *const quorate_watch,
    timeout_ms: i64,
    cancel: *const quorate_cancel,
    out_changed: *mut bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_changed, "out_changed"), || {
        let watch = &borrow(watch, "watch")?.watch;
        let bounds = bounds(timeout_ms, cancel)?;
        let configured = || watch.pool().config().deadline();
        Ok(watch.wait_with(bounds.deadline.unwrap_or_else(configured), bounds.cancel)?)
    })
}

/// Ends a watch, and the waits of other threads for it. Never blocks, and may be called more than once.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_watch_close(
    watch: *const quorate_watch,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        borrow(watch, "watch")?.watch.close();
        Ok(())
    })
}

/// Closes a watch and frees it. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_watch_free(watch: *mut quorate_watch) {
    free(watch)
}
