//! Batches: many statements in one round trip.

use std::collections::{HashMap, HashSet, VecDeque};
use std::iter::{repeat, repeat_n};
use std::sync::Arc;

use postgres_types::Type;

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::capabilities::PostgresProtocol;
use crate::pool::driver::{BatchStep, ExecResult, Session};
use crate::postgres::channel::Requests;
use crate::postgres::error::{Cause, Failure, placed};
use crate::postgres::kind::Kind;
use crate::postgres::message;
use crate::postgres::options::ConnectOptions;
use crate::postgres::own_types::{self, OwnTypes};
use crate::postgres::picodata::amend::may_need_amending;
use crate::postgres::picodata::doubles;
use crate::postgres::picodata::resumption::Resumption;
use crate::postgres::response::{Progress, Response, TO_TEXT};
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::postgres::session::declared::Replacements;
use crate::postgres::session::run::retryable;
use crate::postgres::session::shared_sync::{Planned, SyncPlan, count_syncs};
use crate::postgres::session::steps::BatchStatement;
use crate::postgres::settings::{sets_other_encoding, sets_search_path};
use crate::postgres::statements::{
    Prepared, StatementParams, ToDescribe, Typing, format_of_text, in_order, rewritten, style_of,
    untyped,
};
use crate::postgres::unnoticed::{Prelude, may_hide};
use crate::postgres::value::encode::check_doubles;
use crate::sql::{Dialect, Placeholders, Text};
use crate::value::params::{BatchItem, Params, check_count};

/// The prepared statements of a batch that the cache has no room for, by their texts.
type Uncached = HashMap<String, Arc<Prepared>>;

impl PostgresSession {
    pub(crate) fn begin_batch(
        &mut self,
        items: &[BatchItem],
        stops_at_error: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        self.begin(call)?;
        self.finish_reset(call)?;
        self.batch.begin(stops_at_error);
        self.resumption = self.is_picodata().then(|| Box::new(Resumption::of(items)));
        self.send_batch(items, call)
    }

    /// Prepares the statements that are worth it in one round trip, then sends all statements, with as few Syncs as
    /// [`SyncPlan`] allows.
    pub(crate) fn send_batch(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.give_room(call)?;
        let kinds = self.kinds_of(items, call)?;
        for equal in items.chunk_by(has_same_text) {
            let sql = &Text::new(&equal[0].sql);
            if self.is_picodata() && self.misses_own_writes(sql) {
                self.await_own_writes(sql, call)?;
            }
        }
        self.check_tiers(&kinds, call)?;
        let (once, refused) = self.prepare_batch(&kinds, call)?;
        if self.is_picodata()
            && (kinds.iter()).any(|(item, kind)| self.may_lack_leader(&item.sql, kind))
        {
            self.wait_for_leader(call)?;
        }
        if self.passes.is_some() {
            let find = |session: &mut Self, sql: &str| {
                session.statements.get(sql).or(once.get(sql)).cloned()
            };
            self.pass_gate_together(&kinds, find, &refused, call)?;
            // The gate's questions have replaced the weights.
            kinds.iter().for_each(|(_, kind)| self.note_weight(kind));
        }
        let steps = self.write_batch(&kinds, &once, true, call)?;
        // What the socket does not accept now is sent while responses are received.
        self.channel.send_now();
        // If the first statement was sent, each statement reports its own outcome.
        let first = steps
            .iter()
            .find_map(|step: &BatchStatement| step.response.as_ref());
        if let Some(first) = first
            && self.channel.is_broken
            && self.channel.outcome(first.request_end) == Outcome::NotSent
        {
            return Err(self.channel.ending().with_outcome(Outcome::NotSent));
        }
        self.batch.note_sent(steps);
        Ok(())
    }

    /// See [`check_batch`](Session::check_batch).
    pub(crate) fn find_fault(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.begin(call)?;
        self.finish_reset(call)?;
        let kinds = self.kinds_of(items, call)?;
        let (once, _) = self.prepare_batch(&kinds, call)?;
        self.write_batch(&kinds, &once, false, call).map(drop)
    }

    /// Checks the texts, and returns each statement with its kind.
    fn kinds_of<'a>(
        &mut self,
        items: &'a [BatchItem],
        call: &Call<'_>,
    ) -> Result<Vec<(&'a BatchItem, Kind)>> {
        let (mut kinds, mut has_defined) = (Vec::with_capacity(items.len()), false);
        for equal in items.chunk_by(has_same_text) {
            let index = kinds.len();
            let kind = self.kind_within(&Text::new(&equal[0].sql), index + 1 < items.len());
            let kind = kind.map_err(|error| error.with_item(index))?;
            if kind.uuids.is_some() {
                let checked = self.check_literals_of(&equal[0], kind, has_defined, call);
                checked.map_err(|error| error.with_item(index))?;
            }
            if kind.preparable {
                self.forget_if_young(&equal[0].sql, equal.len());
            }
            self.forget_if_doubted(&equal[0].sql);
            self.forget_if_narrow(&equal[0].sql, equal);
            has_defined |= kind.facts.defines;
            kinds.extend(equal.iter().map(|item| (item, kind)));
        }
        for (_, kind) in &kinds {
            self.note_sent(kind);
        }
        Ok(kinds)
    }

    /// Writes the requests of all statements, with new types where the old ones do not take a value. They stay queued if
    /// `is_to_be_sent`.
    fn write_batch(
        &mut self,
        kinds: &[(&BatchItem, Kind)],
        once: &Uncached,
        is_to_be_sent: bool,
        call: &Call<'_>,
    ) -> Result<VecDeque<BatchStatement>> {
        self.drain(call)?;
        let mut renewed = HashSet::new();
        loop {
            let others = self.prepare_others(kinds, once, call)?;
            let (index, error) = match self.queue_batch(kinds, once, others, is_to_be_sent) {
                Ok(steps) => return Ok(steps),
                Err(refused) => refused,
            };
            let (item, _) = kinds[index];
            let has_changed = renewed.insert(&*item.sql)
                && (self.has_other_types(item, call)).map_err(|error| error.with_item(index))?;
            if !has_changed {
                return Err(error.with_item(index));
            }
        }
    }

    /// Queues the requests of all statements. `once` has the prepared statements that are not cached, and `others`
    /// those for values that need their own types.
    ///
    /// # Errors
    ///
    /// The index of a statement whose request cannot be written, and the reason. Nothing is queued then.
    fn queue_batch(
        &mut self,
        kinds: &[(&BatchItem, Kind)],
        once: &Uncached,
        mut others: Replacements,
        is_to_be_sent: bool,
    ) -> Result<VecDeque<BatchStatement>, (usize, Error)> {
        let (options, dialect) = (Arc::clone(&self.options), self.dialect);
        let in_transaction = self.in_transaction();
        let (mut found, mut planned) = (Vec::new(), Vec::with_capacity(kinds.len()));
        let mut may_be_stale = false;
        for equal in kinds.chunk_by(|(one, _), (other, _)| has_same_text(one, other)) {
            let (item, kind) = equal[0];
            let known = self.statements.get(&item.sql);
            let known = known.or_else(|| once.get(&*item.sql));
            let known = known.filter(|_| !may_be_stale).cloned();
            let is_quick = (known.is_some() || in_transaction)
                && self.batch.was_quick(&item.sql, known.as_deref());
            planned.extend(repeat_n(Planned { kind, is_quick }, equal.len()));
            let start = found.len();
            found.extend(repeat_n(known, equal.len()));
            if !others.is_empty() && !may_be_stale {
                for (index, place) in found.iter_mut().enumerate().skip(start) {
                    *place = others.remove(&index).unwrap_or_else(|| place.take());
                }
            }
            // The server refuses to run a prepared statement whose columns have changed, or which it has dropped. In
            // another schema, a table of the same name may have other columns.
            may_be_stale |= kind.facts.defines
                || kind.may_alter(&item.sql)
                || kind.rolls_back()
                || kind.facts.drops_prepared
                || (kind.facts.marks || !kind.preparable) && sets_search_path(&item.sql);
        }
        let plan = match self.batch.stops_at_error() {
            true => SyncPlan::single(&planned),
            false => SyncPlan::new(&planned, options.server, in_transaction),
        };
        let last = kinds.iter().rposition(|(_, kind)| !kind.facts.is_empty());
        let flushed = last.filter(|_| self.flushes()).unwrap_or(0);
        let prelude = match kinds.iter().any(|(_, kind)| may_hide(&kind.facts)) {
            true => self.channel.hiding.early_prelude(),
            false => self.channel.hiding.prelude(),
        };
        let mut due = prelude;
        let mut steps = self.channel.queue(|requests| {
            let mut steps = VecDeque::with_capacity(kinds.len());
            for (index, ((item, kind), prepared)) in kinds.iter().zip(found).enumerate() {
                let written = request(
                    item,
                    *kind,
                    prepared.as_deref().map(|known| (known, due)),
                    &options,
                    dialect,
                    requests,
                );
                let (mut response, style) = written.map_err(|error| (index, error))?;
                due.take_if(|_| response.as_ref().is_some_and(|one| one.prelude.is_some()));
                // The answer to a question would come too late for this batch, so one is enough.
                due = due.or(prelude.filter(|one| one.discards() && may_hide(&kind.facts)));
                if let Some(response) = &mut response
                    && (plan.shares(index) || index < flushed)
                {
                    match index < flushed {
                        true => requests.flush_in_place_of_sync(),
                        false => requests.share_sync(),
                    }
                    response.shares_sync = true;
                }
                steps.push_back(BatchStatement {
                    response,
                    syncs: 0,
                    sql: Arc::clone(&item.sql),
                    style,
                    kind: *kind,
                    prepared,
                });
            }
            if !is_to_be_sent {
                requests.withdraw();
            }
            Ok(steps)
        })?;
        count_syncs(steps.iter_mut());
        Ok(steps)
    }

    /// Prepares a statement again whose parameters do not take a value. Reports whether they have other types now,
    /// because those of the columns have changed.
    #[cold]
    fn has_other_types(&mut self, item: &BatchItem, call: &Call<'_>) -> Result<bool> {
        let Some(old) = self.statements.get(&item.sql).map(Arc::clone) else {
            return Ok(false);
        };
        if self.channel.transaction_status() == Some(b'E') {
            return Ok(false);
        }
        self.forget_stale(&item.sql);
        let again = (item.params)
            .with_values(|params| self.look_up(&Text::new(&item.sql), params, call))?;
        Ok(again.params != old.params)
    }

    /// Returns the kind of a statement of a batch, which may not be the last one.
    fn kind_within(&mut self, sql: &Text<'_>, has_later: bool) -> Result<Kind> {
        let kind = match self.statements.get(sql) {
            Some(known) => known.kind,
            None => self.kind_of(sql)?.one(sql, self.dialect)?,
        };
        if has_later && kind.facts.marks && sets_other_encoding(sql) {
            // The statements after it are sent before its response arrives.
            return Err(Error::new(
                ErrorKind::Unsupported,
                "a batch cannot change client_encoding: SQL text is always exchanged with the server in UTF-8",
            ));
        }
        Ok(kind)
    }

    /// Prepares the statements of a batch that are likely to be run again; if the cache cannot hold them all, only
    /// those that have parameters or may return rows. A statement that cannot be prepared runs as SQL text, since an
    /// earlier statement of the batch may make it valid.
    ///
    /// In a transaction, only those that have parameters: the server could take a value for another one if it is sent
    /// without knowing the parameter's type.
    ///
    /// Returns the prepared statements that are not cached, and the texts that the server has refused.
    fn prepare_batch<'a>(
        &mut self,
        items: &[(&'a BatchItem, Kind)],
        call: &Call<'_>,
    ) -> Result<(Uncached, HashSet<&'a str>)> {
        let in_transaction = self.in_transaction();
        if self.channel.transaction_status() == Some(b'E') {
            return Ok(Default::default());
        }
        let (mut missing, mut seen) = (Vec::new(), HashSet::new());
        let is_picodata = self.is_picodata();
        for equal in items.chunk_by(|(one, _), (other, _)| has_same_text(one, other)) {
            let (item, kind) = equal[0];
            let is_worth_it = kind.preparable && (!in_transaction || item.params.len() > 0);
            let is_new = is_worth_it && self.statements.get(&item.sql).is_none();
            if (is_new || is_picodata && is_worth_it) && seen.insert(&item.sql) && is_new {
                missing.push((item, kind));
            }
        }
        // More statements than the cache holds would evict one another before they run.
        let is_named = seen.len() <= self.statements.size();
        if !is_named {
            missing.retain(|(item, kind)| {
                kind.may_have_rows()
                    || item.params.len() > 0
                    || is_picodata && may_need_amending(&item.sql)
            });
        }
        if missing.is_empty() {
            return Ok(Default::default());
        }
        let texts = Vec::from_iter(missing.iter().map(|&(item, _)| &*item.sql));
        let mut asked = Vec::with_capacity(missing.len());
        for (item, kind) in missing {
            let (text, names) = item.params.with_values(|params| {
                rewritten(&Text::new(&item.sql), params, &self.options, self.dialect)
                    .map(|(text, names)| (text.into_owned(), names))
            })?;
            let mut one = ToDescribe {
                sql: &item.sql,
                text: text.into(),
                names,
                kind,
                name: None,
                typing: Typing::default(),
            };
            item.params.with_values(|params| {
                self.declare_if_asked(&mut one, params);
                Ok(())
            })?;
            asked.push(one);
        }
        let described = self.describe(asked, is_named, in_transaction, call)?;
        let (mut once, mut refused) = (HashMap::new(), HashSet::new());
        for (sql, described) in texts.into_iter().zip(described) {
            match described {
                Ok(prepared) if !is_named => drop(once.insert(sql.to_owned(), prepared)),
                // The driver has refused the text, and not the server.
                Err(error) if is_picodata && error.outcome() == Outcome::NotSent => {
                    let index = items.iter().position(|(item, _)| *item.sql == *sql);
                    return Err(error.with_item(index.unwrap_or_default()));
                }
                Err(_) => _ = refused.insert(sql),
                Ok(_) => {}
            }
        }
        Ok((once, refused))
    }

    /// Reports whether the statements of the batch end with a Flush, but for the last.
    pub(crate) fn flushes(&self) -> bool {
        self.resumption.as_ref().is_some_and(|one| one.flushes())
    }

    /// Reads the response to the next statement of the batch, up to its first row or its end.
    pub(crate) fn next_answer(&mut self, call: &Call<'_>) -> Option<Result<BatchStep>> {
        let statement = self.batch.pop()?;
        let after = match self.flushes() {
            true => self.batch.len(),
            false => self.channel.outstanding().saturating_sub(1) as usize,
        };
        self.channel.stream.expect(ResponsePattern::before(after));
        Some(self.take_step(statement, call))
    }

    fn take_step(&mut self, mut statement: BatchStatement, call: &Call<'_>) -> Result<BatchStep> {
        let kind = statement.kind;
        self.channel.command_tag.clear();
        let passed_over = self.check_passed_over(&statement);
        let Some(mut response) = statement.response.take() else {
            self.reading.begin_empty();
            return Ok(BatchStep::Done(ExecResult::default()));
        };
        passed_over.map_err(|failure| self.step_failed(failure, &statement, &response))?;
        // Responses that arrived before the connection broke can still be read.
        let first = response.next(&mut self.channel, call);
        let first = first.map_err(|failure| self.step_failed(failure, &statement, &response));
        if let Err(error) = &first
            && self.is_picodata()
        {
            self.note_failure(&statement.sql, &self.told_kind(&statement), error);
        }
        let first = first?;
        self.batch.note_answered(&statement);
        let count = match first {
            Progress::End(count) => Some(count),
            Progress::Row(_) | Progress::Wait => None,
        };
        let result = self.completed(&kind, &response, count.unwrap_or(0))?;
        if let Some(count) = count.filter(|_| self.is_picodata()) {
            self.note_success(&statement.sql, &self.told_kind(&statement), count, call);
        }
        let columns = std::mem::take(&mut response.columns);
        let shape = match &statement.prepared {
            Some(prepared) => (prepared.check_columns(&columns))
                .map(|()| prepared.shape.clone())
                .map_err(Failure::unsendable),
            None => self.shape_of(columns, call),
        };
        let mut shape = match shape {
            Ok(shape) => shape,
            Err(failure) => {
                // The statement has run, but its rows cannot be read: skip them.
                let error = self.step_failed(failure, &statement, &response);
                if !self.channel.is_broken
                    && matches!(first, Progress::Row(_))
                    && let Err(failure) = response.finish(&mut self.channel, call)
                {
                    self.step_failed(failure, &statement, &response);
                }
                return Err(error.with_outcome(Outcome::Unknown));
            }
        };
        self.add_zone(&mut shape);
        let has_columns = !shape.columns.is_empty();
        if count.is_none() {
            self.reading.begin(shape, response, &kind);
            self.reading.plain_read = statement
                .prepared
                .and_then(|known| known.plain_read.clone());
            return Ok(BatchStep::Rows);
        }
        self.reading.begin_ended(shape, &kind, result);
        match has_columns {
            true => Ok(BatchStep::Rows),
            false => Ok(BatchStep::Done(result)),
        }
    }

    /// Returns the kind of the statement whose response is being read, with what the server has told of its tables.
    fn told_kind(&self, statement: &BatchStatement) -> Kind {
        if let Some(known) = &statement.prepared {
            return known.kind;
        }
        let mut kind = statement.kind;
        kind.learn(&statement.sql, &self.channel.unasked.tables);
        kind
    }

    #[cold]
    fn step_failed(
        &mut self,
        failure: Failure,
        statement: &BatchStatement,
        response: &Response,
    ) -> Error {
        let BatchStatement { sql, style, .. } = statement;
        match failure.cause {
            Cause::Unsendable => failure.error,
            Cause::Answered | Cause::Stale => {
                // Only a prepared statement can be outdated. On PostgreSQL the statements after it have already run, so it
                // is not retried; for Picodata, see `resume`.
                let is_stale = failure.cause == Cause::Stale
                    && statement
                        .prepared
                        .as_ref()
                        .is_some_and(|known| known.name.is_some());
                let error = placed(failure.error, sql, (*style, self.dialect));
                if !is_stale {
                    return error;
                }
                self.forget_stale(sql);
                retryable(error)
            }
            Cause::CallEnded | Cause::Broken => {
                let outcome = response.lost_outcome(&self.channel, failure.cause);
                self.give_up_after(&failure.error);
                failure.error.with_outcome(outcome)
            }
        }
    }
}

impl PostgresProtocol for PostgresSession {
    fn command_tag(&self) -> &[u8] {
        match self.reading.is_open() {
            true => &[],
            false => &self.channel.command_tag,
        }
    }

    fn start_batch_until_error(&mut self, items: &[BatchItem], call: &Call<'_>) -> Result<()> {
        self.with_room(call, |session| session.begin_batch(items, true, call))
    }

    fn take_skipped(&mut self) -> Vec<BatchItem> {
        self.end_at_error()
    }
}

/// Reports whether two statements that follow each other have the same text, which is then looked up once.
fn has_same_text(one: &BatchItem, other: &BatchItem) -> bool {
    Arc::ptr_eq(&one.sql, &other.sql)
}

/// Writes the request that runs a statement of a batch, prepared or not. Returns the pending response and the
/// placeholder style of its parameters.
fn request(
    item: &BatchItem,
    kind: Kind,
    prepared: Option<(&Prepared, Option<Prelude>)>,
    options: &ConnectOptions,
    dialect: Dialect,
    requests: &mut Requests<'_>,
) -> Result<(Option<Response>, Placeholders)> {
    let (option, server) = (options.placeholders, options.server);
    item.params.with_values(|params| {
        if let Some((prepared, prelude)) = prepared {
            let response = prepared.request(StatementParams::Values(params), prelude, requests)?;
            return Ok((Some(response), prepared.style(option)));
        }
        if kind.facts.is_empty() {
            return check_count(0, params.len()).map(|()| (None, option));
        }
        let (text, names) = rewritten(&Text::new(&item.sql), params, options, dialect)?;
        let values = in_order(params, names.as_ref())?;
        let mut declared = Vec::new();
        if server == Server::Postgres && !values.is_empty() {
            let rule = OwnTypes::alone(&text, dialect, options.has_own_types);
            declared = own_types::numbers(&rule.of(&values).collect::<Vec<_>>());
        }
        let values = own_types::with_integers(untyped(values), &declared);
        check_doubles(server, repeat(&Type::UNKNOWN), &values)?;
        if let Some(uuids) = kind.uuids {
            uuids.check(repeat(&Type::UNKNOWN), &values)?;
        }
        let format = [format_of_text(server)];
        let text = match server {
            Server::Picodata => doubles::by_fractions(text, &values),
            Server::Postgres => text,
        };
        message::write_text(
            &text,
            (&values, &declared),
            server,
            &format,
            requests.messages,
        )?;
        let response = Response::new(TO_TEXT, requests.end()).of(kind.evidence());
        Ok((Some(response), style_of(params, option)))
    })
}
