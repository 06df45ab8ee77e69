//! A session with Picodata that gives a receipt to each write that can have one.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::socket::{Idle, Socket};
use crate::net::stream::Submission;
use crate::pool::answer::Answer;
use crate::pool::capabilities::{Asynchronous, PicodataTexts, Pipeline, TypedParams};
use crate::pool::copying::Copying;
use crate::pool::driver::{
    BatchStep, Description, ExecResult, NextRow, Recoveries, Results, Route, Session, lacks,
};
use crate::receipts::blocks::write::{Writer, Written};
use crate::receipts::settle::{open_at, open_session};
use crate::receipts::store::Store;
use crate::sql::Text;
use crate::value::params::{BatchItem, Params, ParamsRef};
use crate::value::row::{Cell, Columns};

pub(in crate::receipts) struct BlockSession {
    inner: Box<dyn Session>,
    endpoint: Arc<str>,
    store: Arc<Store>,
    /// The result of the last statement, if it has had a receipt.
    last: Option<Box<Answer>>,
    /// The statements of a batch that are still to run. Each waits for the answer to the one before it.
    unsent: VecDeque<BatchItem>,
    is_settled: bool,
    /// Whether the pool is to replace the session: a write has not reached its master from here, or a batch has gone on
    /// with another instance.
    is_given_up: bool,
}

impl BlockSession {
    pub(in crate::receipts) fn new(
        inner: Box<dyn Session>,
        endpoint: &str,
        store: Arc<Store>,
    ) -> Self {
        BlockSession {
            inner,
            endpoint: endpoint.into(),
            store,
            last: None,
            unsent: VecDeque::new(),
            is_settled: false,
            is_given_up: false,
        }
    }

    fn writer(&mut self) -> Writer<'_> {
        Writer {
            store: &self.store,
            session: &mut *self.inner,
            endpoint: &self.endpoint,
        }
    }

    fn is_linearizable(&self) -> bool {
        self.store.config.confirms_by_receipts()
    }

    /// Starts a statement whose rows are read next.
    fn start(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        match self.write(sql, params, call)? {
            Some(_) => Ok(()),
            None if self.is_linearizable() => self.writer().read(sql, params, call),
            None => self.inner.query(sql, params, call),
        }
    }

    /// Runs a text if it can have a receipt, and returns its result then.
    fn write(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Option<ExecResult>> {
        self.last = None;
        let written = self
            .writer()
            .write(sql, params, call)
            .inspect_err(|error| {
                self.is_given_up |=
                    (error.kind(), error.outcome()) == (ErrorKind::Disconnected, Outcome::Rejected);
            })?;
        self.is_settled |= matches!(written, Written::Settled(_));
        let (Written::Changed(rows_affected) | Written::Settled(rows_affected)) = written else {
            return Ok(None);
        };
        let result = ExecResult {
            rows_affected,
            ..ExecResult::default()
        };
        self.last = Some(Answer::of_result(result));
        Ok(Some(result))
    }

    fn results(&self) -> &dyn Results {
        match &self.last {
            Some(last) => &**last,
            None => &*self.inner,
        }
    }

    fn results_mut(&mut self) -> &mut dyn Results {
        match &mut self.last {
            Some(last) => &mut **last,
            None => &mut *self.inner,
        }
    }

    /// Reports whether a text goes to the server as it is.
    fn is_plain_read(&self, sql: &Text<'_>) -> bool {
        !self.is_linearizable() && self.store.backend.texts().facts(sql).is_select()
    }

    /// Goes on with another instance if a statement of a batch was refused only because it is for that one, and otherwise returns
    /// the error.
    fn move_on(&mut self, error: Error, refused_by: &[Arc<str>], call: &Call<'_>) -> Result<()> {
        let (backend, config) = (&*self.store.backend, &self.store.config);
        let others = backend
            .instances()
            .and_then(|all| all.alternatives(&error, refused_by));
        for endpoint in others.unwrap_or_default() {
            match open_at(backend, config, Route::to(endpoint), call) {
                Ok((endpoint, session)) => {
                    self.endpoint = endpoint;
                    std::mem::replace(&mut self.inner, session).close();
                    self.is_given_up = true;
                    return Ok(());
                }
                Err(other) => {
                    (config.logger).debug(format_args!("{other}; trying another instance"))
                }
            }
        }
        Err(error)
    }

    /// Runs the next statement of a batch like a call of its own.
    fn run(&mut self, item: &BatchItem, call: &Call<'_>) -> Result<BatchStep> {
        call.check()?;
        if self.inner.is_broken() && self.last.is_some() {
            // The write before it was settled, so nothing on the old connection can overtake this one.
            let opened = open_session(&*self.store.backend, &self.store.config, call)?;
            (self.endpoint, self.inner) = opened;
            self.is_given_up = true;
        }
        let sql = &Text::new(&item.sql);
        let mut refused_by = Vec::new();
        while let Err(error) = (item.params).with_values(|params| self.start(sql, params, call)) {
            refused_by.push(Arc::clone(&self.endpoint));
            self.move_on(error, &refused_by, call)?;
        }
        if !self.columns().is_empty() {
            return Ok(BatchStep::Rows);
        }
        let written = self.written();
        self.close_rows(call).map(|()| BatchStep::Done(written))
    }
}

impl Session for BlockSession {
    fn is_broken(&self) -> bool {
        self.is_given_up || self.inner.is_broken()
    }

    fn node(&self) -> Option<&str> {
        self.inner.node()
    }

    fn take_recoveries(&mut self) -> Recoveries {
        Recoveries {
            is_settled: std::mem::take(&mut self.is_settled),
            ..self.inner.take_recoveries()
        }
    }

    fn idle(&mut self) -> Idle {
        match self.unsent.is_empty() {
            true => self.inner.idle(),
            false => Idle::UnexpectedData,
        }
    }

    fn is_silent(&self) -> bool {
        self.inner.is_silent()
    }

    fn has_transactions(&self) -> bool {
        false
    }

    fn in_transaction(&self) -> bool {
        self.inner.in_transaction()
    }

    fn transactions_ended(&self) -> u64 {
        self.inner.transactions_ended()
    }

    fn has_session_state(&self) -> bool {
        self.inner.has_session_state()
    }

    #[cfg(feature = "r2d2")]
    fn needs_reset(&self) -> bool {
        self.inner.needs_reset()
    }

    fn reset(&mut self) -> bool {
        self.inner.reset()
    }

    fn accept_session_state(&mut self) {
        self.inner.accept_session_state();
    }

    fn prepare(&mut self, sql: &Text<'_>, call: &Call<'_>) -> Result<Description> {
        self.inner.prepare(sql, call)
    }

    fn exec(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        self.unsent.clear();
        match self.write(sql, params, call)? {
            Some(result) => Ok(result),
            None => self.inner.exec(sql, params, call),
        }
    }

    fn query(&mut self, sql: &Text<'_>, params: ParamsRef<'_>, call: &Call<'_>) -> Result<()> {
        self.unsent.clear();
        self.start(sql, params, call)
    }

    fn query_first(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        self.query(sql, params, call)
    }

    fn submit(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Option<Submission> {
        self.is_plain_read(sql)
            .then(|| self.inner.submit(sql, params, call))?
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        self.inner.socket()
    }

    fn start_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.last = None;
        self.unsent.clear();
        if items
            .iter()
            .all(|item| self.is_plain_read(&Text::new(&item.sql)))
        {
            return self.inner.start_batch(items, call);
        }
        self.inner.check_batch(items, call)?;
        self.unsent.extend(items.iter().cloned());
        Ok(())
    }

    fn check_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.inner.check_batch(items, call)
    }

    fn next_step(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        match self.unsent.pop_front() {
            Some(item) => Some(self.run(&item, call)),
            None => self.inner.next_step(call),
        }
    }

    // A write would go past its receipt by the last two.
    lacks!(single_writer: SingleWriter, deferred_begin: DeferredBegin, joined_commit: JoinedCommit);
    lacks!(gathered_inserts: GatheredInserts, postgres_protocol: PostgresProtocol, parking: Parking);

    /// Only queries are sent that way, which need no receipt unless they are to be confirmed.
    fn pipeline(&mut self) -> Option<&mut dyn Pipeline> {
        let is_plain = !self.is_linearizable();
        self.inner.pipeline().filter(|_| is_plain)
    }

    fn typed_params(&mut self) -> Option<&mut dyn TypedParams> {
        self.last = None;
        let is_plain = !self.is_linearizable();
        self.inner.typed_params().filter(|_| is_plain)
    }

    fn copying(&mut self) -> Option<&mut dyn Copying> {
        self.inner.copying()
    }

    fn asynchronous(&mut self) -> Option<&mut dyn Asynchronous> {
        self.inner.asynchronous()
    }

    fn picodata_texts(&mut self) -> Option<&mut dyn PicodataTexts> {
        self.inner.picodata_texts()
    }

    fn ping(&mut self, call: &Call<'_>) -> Result<()> {
        self.inner.ping(call)
    }

    fn close(self: Box<Self>) {
        self.inner.close();
    }
}

impl Results for BlockSession {
    fn columns(&self) -> &Columns {
        self.results().columns()
    }

    fn written(&self) -> ExecResult {
        self.results().written()
    }

    fn rows_write(&self) -> bool {
        self.results().rows_write()
    }

    fn rows_are_changed_rows(&self) -> bool {
        self.results().rows_are_changed_rows()
    }

    fn next_row(&mut self) -> Result<NextRow> {
        self.results_mut().next_row()
    }

    fn receive_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.results_mut().receive_rows(call)
    }

    fn await_rows(&mut self, call: &Call<'_>) -> Result<bool> {
        self.results_mut().await_rows(call)
    }

    fn cells(&self) -> &[Cell] {
        self.results().cells()
    }

    fn data(&self) -> &[u8] {
        self.results().data()
    }

    fn try_close_rows(&mut self) -> bool {
        self.results_mut().try_close_rows()
    }

    fn close_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.results_mut().close_rows(call)
    }

    fn abandon_rows(&mut self, call: &Call<'_>) -> Result<()> {
        self.results_mut().abandon_rows(call)
    }
}
