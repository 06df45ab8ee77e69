//! [`Watch`]: waiting until tables of a dqlite database have changed.

use std::fmt;
use std::sync::Arc;

use crate::api::pool::Pool;
use crate::config::Database;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;

/// Waits for changes of some tables, whoever makes them. [`Pool::watch`] returns one, and dropping it ends it.
///
/// Begin the watch, then read, then wait: no change gets in between.
///
/// ```no_run
/// # use std::time::Duration;
/// # fn work(pool: &quorate::Pool, run_pending_jobs: fn(&quorate::Pool)) -> quorate::Result<()> {
/// let watch = pool.watch(&["job"])?;
/// loop {
///     run_pending_jobs(pool);
///     watch.wait(Duration::from_secs(60))?;
/// }
/// # }
/// ```
///
/// It keeps its pool open, as a clone of that does. Any thread may use it; if several wait, a change wakes one of them.
pub struct Watch {
    pool: Pool,
    tables: Arc<[String]>,
    id: u64,
}

impl Pool {
    /// Begins to watch tables or views of a dqlite database. Without any, it watches the whole database. Names are not quoted.
    ///
    /// All watches of a pool share one more connection and one thread. A handle of [`cancel_with`](Pool::cancel_with) also cancels
    /// the waits, while the deadline of [`within`](Pool::within) is only for this call.
    ///
    /// # Errors
    ///
    /// SQLite's error for an unknown table. [`ErrorKind::Unsupported`] with PostgreSQL and Picodata. Otherwise the same as
    /// [`acquire`](Pool::acquire).
    pub fn watch(&self, tables: &[&str]) -> Result<Watch> {
        if self.config().database() != Database::Dqlite {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "only dqlite can watch tables; on PostgreSQL use LISTEN and NOTIFY, and on Picodata poll",
            ));
        }
        if tables.iter().any(|table| table.contains('\0')) {
            return Err(Error::new(
                ErrorKind::Misuse,
                "the name of a table has a NUL",
            ));
        }
        let tables: Arc<[String]> = tables.iter().map(|&table| table.to_owned()).collect();
        let id = self.on_all(|pool, call| pool.begin_watch(Arc::clone(&tables), call))?;
        Ok(Watch {
            pool: self.clone(),
            tables,
            id,
        })
    }
}

impl Watch {
    /// Returns true as soon as the tables may have changed since the watch began or last returned true, and false at the deadline,
    /// which may be a [`Duration`](std::time::Duration) or [`Deadline::NONE`]. The pool's next read sees the change.
    ///
    /// Any doubt counts as a change: a failover, a restore, a changed schema, or a leader that does not answer. At the deadline the
    /// leader has 100 ms to confirm that nothing has changed.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Cancelled`], [`ErrorKind::Closed`] if the pool is closed, and [`ErrorKind::Forked`]. No change is lost by an error.
    pub fn wait(&self, deadline: impl Into<Deadline>) -> Result<bool> {
        self.wait_with(deadline.into(), self.pool.cancel.as_ref())
    }

    pub(crate) fn wait_with(
        &self,
        deadline: Deadline,
        cancel: Option<&CancelHandle>,
    ) -> Result<bool> {
        let pool = self.pool.inner();
        pool.check_open()?;
        let _running = cancel.and_then(CancelHandle::enter);
        let call = Call {
            closing: Some(&pool.closing),
            ..Call::within(Deadline::NONE, cancel)
        };
        pool.await_change(self.id, deadline, &call)
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Makes the present and all later waits fail.
    pub(crate) fn close(&self) {
        self.pool.inner().end_watch(self.id);
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.close();
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (f.debug_struct("Watch").field("tables", &self.tables)).finish_non_exhaustive()
    }
}
