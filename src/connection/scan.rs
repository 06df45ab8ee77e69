//! Reads the rows of a Picodata table page by page, behind the same [`Rows`] as those of a query.
//!
//! A page is received in full before its first row is returned. So one that fails is simply read again, on any instance.

use std::time::Duration;

use crate::connection::Connection;
use crate::connection::recovery::RecoveringSession;
use crate::connection::rows::{Held, Rows};
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::driver::{NextRow, Session};
use crate::pool::inner::retry_backoff;
use crate::pool::pages::{Page, Pages};
use crate::sql::Text;
use crate::value::params::{Params, ParamsRef};
use crate::value::row::{Columns, Row};

/// The time for a page, unless the program has set one. The cluster takes 30 s to replace a master that was killed.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the first attempt at a page may take. Each one that reaches its limit doubles that of the next. A query that waits
/// for a lost master does not turn to its successor.
const FIRST_ATTEMPT: Duration = Duration::from_secs(5);

pub(super) struct Scan {
    pages: Box<dyn Pages>,
    page: Page,
    /// The number of rows of the page that were reached.
    reached: usize,
    has_more: bool,
}

impl Scan {
    pub(super) fn columns(&self) -> &Columns {
        &self.page.columns
    }

    pub(super) fn row(&self) -> Row<'_> {
        self.page.row(self.reached.wrapping_sub(1))
    }

    /// Advances to the next row of the page. Never blocks.
    pub(super) fn next_row(&mut self) -> NextRow {
        if self.reached < self.page.len() {
            self.reached += 1;
            return NextRow::Row;
        }
        if self.has_more {
            NextRow::Wait
        } else {
            NextRow::End
        }
    }

    fn read_page(&mut self, recovering: &mut RecoveringSession, call: &Call<'_>) -> Result<()> {
        let read = until_answered(recovering, call, |session, call| {
            self.pages.read(&mut self.page, session, call)
        });
        (self.reached, self.has_more) = (0, matches!(read, Ok(true)));
        read.map(drop).inspect_err(|_| self.page.clear())
    }
}

/// Retries what only reads until the call ends.
fn until_answered<R>(
    recovering: &mut RecoveringSession,
    call: &Call<'_>,
    mut read: impl FnMut(&mut dyn Session, &Call<'_>) -> Result<R>,
) -> Result<R> {
    let (mut backoff, mut limit) = (retry_backoff(), FIRST_ATTEMPT);
    let mut reason = None;
    loop {
        if let Err(end) = call.check() {
            return Err(reason
                .filter(|_| end.kind() == ErrorKind::Timeout)
                .unwrap_or(end));
        }
        let attempt = call.at_most(Deadline::after(limit));
        let error = match recovering.attempt(&Text::none(), &attempt, &mut read) {
            Err(error)
                if error.is_retryable() && recovering.pool.config.postgres.wait_for_cluster =>
            {
                error
            }
            Err(error) if error.kind() == ErrorKind::Timeout => error,
            done => return done,
        };
        if attempt.deadline.has_passed() {
            limit = limit.saturating_mul(2);
        }
        let logger = &recovering.pool.config.logger;
        logger.debug(format_args!(
            "{}; reading the page again",
            logger.shown(&error)
        ));
        // That the time is up says less than what it was spent on.
        let error = reason
            .filter(|_| error.kind() == ErrorKind::Timeout)
            .unwrap_or(error);
        match backoff.pause(call) {
            Ok(()) => reason = Some(error),
            Err(end) if end.kind() == ErrorKind::Timeout => return Err(error),
            Err(end) => return Err(end.with_outcome(error.outcome())),
        }
    }
}

impl Connection {
    /// Reads any number of rows of a Picodata table; see [`Pool::scan`](crate::Pool::scan).
    ///
    /// # Errors
    ///
    /// Same as [`Pool::scan`](crate::Pool::scan).
    pub fn scan(&mut self, sql: impl AsRef<str>, params: impl Params) -> Result<Rows<'_>> {
        params.with_values(|params| self.start_scan(sql.as_ref(), params))?;
        Ok(Rows::new(Held::Borrowed(self)))
    }

    pub(crate) fn start_scan(&mut self, sql: &str, params: ParamsRef<'_>) -> Result<()> {
        self.report_begin(sql, Some(params));
        let started = self.first_page(&Text::new(sql), params);
        self.report_rows(started.as_ref().err());
        started
    }

    fn first_page(&mut self, sql: &Text<'_>, params: ParamsRef<'_>) -> Result<()> {
        let is_picodata = self.start_reading(&Text::none(), |session, _| {
            Ok(session.picodata_texts().is_some())
        })?;
        let pool = std::sync::Arc::clone(&self.session.pool);
        let Some(instances) = pool.backend.instances().filter(|_| is_picodata) else {
            self.cancel.set_reading(false);
            return Err(Error::new(
                ErrorKind::Unsupported,
                "scan is for Picodata, which limits its results; here a query returns any number of rows, as they arrive",
            ));
        };
        let scan = self.within_page_timeout(|recovering, call| {
            let pages = until_answered(recovering, call, |session, call| {
                instances.pages(sql, params, session, call)
            })?;
            let mut scan = Box::new(Scan {
                pages,
                page: Page::default(),
                reached: 0,
                has_more: true,
            });
            scan.read_page(recovering, call).map(|()| scan)
        });
        self.scan = Some(scan?);
        Ok(())
    }

    /// Receives the next page.
    pub(super) fn next_page(&mut self) -> Result<()> {
        let Some(mut scan) = self.scan.take() else {
            return Ok(());
        };
        let read = self.within_page_timeout(|recovering, call| scan.read_page(recovering, call));
        self.scan = Some(scan);
        read
    }

    fn within_page_timeout<R>(
        &mut self,
        read: impl FnOnce(&mut RecoveringSession, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        let own = self.timeout;
        if !self.session.pool.config.is_timeout_given {
            self.timeout.get_or_insert(Some(DEFAULT_TIMEOUT));
        }
        let done = self.read_recovering(read);
        self.timeout = own;
        done.inspect_err(|_| self.cancel.set_reading(false))
    }
}
