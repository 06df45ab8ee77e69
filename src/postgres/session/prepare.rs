//! Has the server describe SQL texts, and prepare those under a name that are likely to be run again.

use std::sync::Arc;

use ring::rand::{SecureRandom, SystemRandom};

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::driver::Session;
use crate::postgres::channel::Channel;
use crate::postgres::error::{Cause, Failure, placed};
use crate::postgres::kind::Kind;
use crate::postgres::message::{self, SYNC_SIZE};
use crate::postgres::own_types::{self, OwnTypes};
use crate::postgres::picodata::doubles;
use crate::postgres::picodata::needs::Spread;
use crate::postgres::picodata::outcome::is_full;
use crate::postgres::picodata::own_writes::Tables;
use crate::postgres::response::{
    Progress, Response, TO_CLOSE, TO_PARSE, TO_PARSE_WITNESSED, TO_QUERY,
};
use crate::postgres::session::PostgresSession;
use crate::postgres::session::run::retryable;
use crate::postgres::statements::{Prepared, ToDescribe, Typing, rewritten, style_of};
use crate::postgres::unnoticed::{witness_name, witness_of};
use crate::sql::{Text, names_present};
use crate::value::params::{BatchItem, Params, ParamsRef};

/// Generates the names of a session's prepared statements, which are unique among all sessions on all machines:
/// behind a pooler that passes connections on, another session's statements may still exist.
#[derive(Default)]
pub(crate) struct Names {
    /// Generated with the first name.
    prefix: Option<Box<str>>,
    count: u64,
    /// Those that the server may have, although the session has kept no statement for them.
    unused: Vec<Box<str>>,
}

impl Names {
    fn next(&mut self) -> Result<Box<str>> {
        let prefix = match &self.prefix {
            Some(prefix) => prefix,
            None => self.prefix.insert(random_prefix()?),
        };
        self.count += 1;
        Ok(format!("{prefix}{}", self.count).into())
    }
}

/// Returns a prefix of 96 random bits from the system. A generator of this process would return the
/// same bits in a forked child.
fn random_prefix() -> Result<Box<str>> {
    let mut bytes = [0; 12];
    SystemRandom::new().fill(&mut bytes).map_err(|_| {
        Error::new(
            ErrorKind::Internal,
            "the system returned no random bytes for the names of prepared statements",
        )
    })?;
    let digits = bytes.iter().map(|byte| format!("{byte:02x}"));
    Ok(format!("q{}_", digits.collect::<String>()).into())
}

/// The texts around the preparation of a statement whose error must not fail the transaction. A rollback keeps prepared
/// statements.
pub(super) const SAVEPOINT: &str = "SAVEPOINT quorate_prepare";
pub(super) const RELEASE: &str = "RELEASE quorate_prepare";
pub(super) const UNDO: &str = "ROLLBACK TO quorate_prepare; RELEASE quorate_prepare";

impl PostgresSession {
    /// Returns the prepared statement of a text. Has the text described first if it is not known yet.
    pub(crate) fn look_up(
        &mut self,
        sql: &Text<'_>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<Prepared>> {
        if let Some(prepared) = self.statements.get(sql).map(Arc::clone) {
            return self.serving(sql, prepared, params, call);
        }
        let kind = self.kind_of(sql)?.one(sql, self.dialect)?;
        self.prepare_text(sql, kind, params, call)
    }

    /// Has the server describe a text, and prepare it under a name if it is likely to be run again. If this fails,
    /// the statement has not run.
    pub(crate) fn prepare_text(
        &mut self,
        sql: &Text<'_>,
        kind: Kind,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<Prepared>> {
        let (text, names) = rewritten(sql, params, &self.options, self.dialect)?;
        if kind.uuids.is_some() {
            self.check_literals(sql, kind, params, call)?;
        }
        self.give_room(call)?;
        self.drain(call)?;
        let is_named = kind.preparable && self.statements.size() > 0;
        let asked = ToDescribe {
            sql,
            text,
            names,
            kind,
            name: None,
            typing: Typing::default(),
        };
        let first = self.describe_first(asked, params, is_named, call)?;
        let first = first.map_err(|error| self.refused(error, sql, params))?;
        self.serving(sql, first, params, call)
    }

    /// Returns the statement that runs a text with these values: its first one, unless they need other types.
    #[inline]
    pub(crate) fn serving(
        &mut self,
        sql: &Text<'_>,
        first: Arc<Prepared>,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<Arc<Prepared>> {
        if first.serves(params) {
            return Ok(first);
        }
        let other = self.describe_other(sql, &first, params, (false, true), call)?;
        other.map_err(|error| self.refused(error, sql, params))
    }

    /// Returns the error of a text that the server has not prepared.
    #[cold]
    fn refused(&self, error: Error, sql: &str, params: ParamsRef<'_>) -> Error {
        let style = style_of(params, self.options.placeholders);
        let error = placed(error, sql, (style, self.dialect));
        match error.outcome() {
            Outcome::Unknown => error.with_outcome(Outcome::NotSent),
            _ => error,
        }
    }

    /// Has the server describe texts in one round trip, plus one for each type that is new to the session. Statements
    /// that get a name are kept. With `in_savepoints`, an error about a text does not fail the open transaction.
    ///
    /// # Errors
    ///
    /// The error that kept the server from responding. An error about a single text is returned in
    /// the place of its statement.
    pub(crate) fn describe(
        &mut self,
        mut asked: Vec<ToDescribe<'_>>,
        is_named: bool,
        in_savepoints: bool,
        call: &Call<'_>,
    ) -> Result<Vec<Result<Arc<Prepared>>>> {
        if is_named {
            self.statements.make_room(asked.len());
            for asked in &mut asked {
                asked.name = Some(self.names.next()?);
            }
        }
        let said = match self.is_picodata() {
            true => self.ask_picodata(&mut asked, call).inspect_err(|_| {
                (self.names.unused).extend(asked.iter().filter_map(|one| one.name.clone()));
            })?,
            false => {
                let mut said = self.ask(&asked, &[], in_savepoints, call)?;
                if is_named && self.options.pooler.is_seen() {
                    self.pass_outdated(&asked, &mut said, in_savepoints, call)?;
                }
                said
            }
        };
        let oids = said.iter().flatten().flat_map(|response| {
            let columns = response.columns.iter().map(|column| column.oid);
            response.params.iter().copied().chain(columns)
        });
        self.learn_types(oids, call)
            .map_err(|failure| failure.error.with_outcome(Outcome::NotSent))?;
        let described = asked.into_iter().zip(said).map(|(asked, said)| match said {
            Ok(said) => self.keep(asked, said),
            Err(failure) => Err(failure.error),
        });
        Ok(described.collect())
    }

    /// Prepares those texts once more for which a pooler may have answered with an outdated statement of its own.
    #[cold]
    fn pass_outdated(
        &mut self,
        asked: &[ToDescribe<'_>],
        said: &mut [Result<Response, Failure>],
        in_savepoints: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        let may_repeat = in_savepoints || !self.in_transaction();
        for (asked, said) in asked.iter().zip(said) {
            let Some(failure) = said.as_mut().err().filter(|one| one.cause == Cause::Stale) else {
                continue;
            };
            self.options.pooler.note_outdated(asked.sql, true);
            if may_repeat {
                let (again, name) = (std::slice::from_ref(asked), asked.name.as_deref());
                *said = (self.ask(again, name.as_slice(), in_savepoints, call)?).remove(0);
            } else if failure.error.sqlstate() == Some("0A000") {
                // The other codes may also stand for a mistake in the text.
                failure.error = retryable(failure.error.copy());
            }
        }
        Ok(())
    }

    /// Like [`ask`](Self::ask), with the changes that the texts turn out to need on Picodata.
    fn ask_picodata(
        &mut self,
        asked: &mut [ToDescribe<'_>],
        call: &Call<'_>,
    ) -> Result<Vec<Result<Response, Failure>>> {
        let mut said = self.ask(asked, &[], false, call)?;
        let mut texts = Vec::with_capacity(asked.len());
        for (asked, said) in asked.iter_mut().zip(&mut said) {
            let amended = match &*said {
                Ok(first) => self.amended(asked, first, call)?,
                Err(_) => Ok(None),
            };
            asked.typing.is_amended = matches!(amended, Ok(Some(_)));
            texts.push(amended.unwrap_or_else(|refusal| {
                self.names.unused.extend(asked.name.clone());
                *said = Err(Failure::unsendable(refusal));
                None
            }));
        }
        self.ask_again(asked, &mut said, texts, call)?;
        self.cast_doubles(asked, &mut said, call)?;
        for (asked, said) in asked.iter().zip(&mut said) {
            // A text that cannot have its changes is refused by the driver: a batch would otherwise run it without them.
            if let Err(Failure { error, .. }) = said
                && asked.typing.is_amended
                && error.kind() == ErrorKind::Database
            {
                *error = error.copy().with_outcome(Outcome::NotSent);
            }
        }
        Ok(said)
    }

    /// Prepares other texts in place of some that were asked for, in one round trip.
    fn ask_again(
        &mut self,
        asked: &mut [ToDescribe<'_>],
        said: &mut [Result<Response, Failure>],
        texts: Vec<Option<String>>,
        call: &Call<'_>,
    ) -> Result<()> {
        let (mut again, mut places) = (Vec::new(), Vec::new());
        for ((asked, said), text) in asked.iter_mut().zip(said).zip(texts) {
            if let Some(text) = text {
                asked.text = text.into();
                again.push(asked.clone());
                places.push(said);
            }
        }
        if again.is_empty() {
            return Ok(());
        }
        let names: Vec<_> = again.iter().filter_map(|one| one.name.as_deref()).collect();
        let answers = self.ask(&again, &names, false, call)?;
        for (place, said) in places.into_iter().zip(answers) {
            *place = said;
        }
        Ok(())
    }

    /// Prepares those texts again whose parameters turn out to need casts.
    fn cast_doubles(
        &mut self,
        asked: &mut [ToDescribe<'_>],
        said: &mut [Result<Response, Failure>],
        call: &Call<'_>,
    ) -> Result<()> {
        let texts = asked
            .iter_mut()
            .zip(&*said)
            .map(|(asked, said)| match said {
                Ok(first) => {
                    doubles::other_texts(asked, &first.params, first.tables == Tables::Global)
                }
                Err(_) => [None, None],
            });
        let (first, mut last): (Vec<_>, Vec<_>) = texts.map(|[first, last]| (first, last)).unzip();
        self.ask_again(asked, said, first, call)?;
        for ((asked, said), last) in asked.iter_mut().zip(&*said).zip(&mut last) {
            last.take_if(|_| said.is_ok());
            asked.typing.is_for_fractions = last.is_some();
        }
        self.ask_again(asked, said, last, call)
    }

    /// Keeps a statement that the server has described, if it has a name.
    fn keep(&mut self, mut asked: ToDescribe<'_>, said: Response) -> Result<Arc<Prepared>> {
        if let Some(observer) = &self.options.observer {
            observer.prepared(asked.sql, &asked.text, asked.names.as_ref());
        }
        asked.kind.learn(asked.sql, &said.tables);
        let (sql, is_named) = (asked.sql, asked.name.is_some());
        let params: Box<[_]> = said.params.iter().map(|oid| self.type_of(*oid)).collect();
        if asked.typing.rule.is_none() && self.may_declare(&asked.kind) {
            asked.typing.rule = Some(OwnTypes::beside(&asked.text, self.dialect, &params));
        }
        let key = asked.typing.key.take();
        let columns = said.columns.into_iter().map(|column| {
            let kind = self.type_of(column.oid);
            (column, kind)
        });
        let mut prepared = Prepared::new(asked, params, columns.collect(), &self.options)?;
        let name = prepared.name.as_deref().filter(|_| said.has_witness);
        prepared.witness = name.map(|name| witness_name(name).into());
        prepared.narrow.transaction = self.in_transaction().then(|| self.transactions_ended());
        prepared.naming = self.naming();
        prepared.runs = self.doubts.runs.remove(sql).unwrap_or(1).into();
        prepared.names_present = !self.is_picodata() && names_present(sql, self.dialect);
        prepared.level = self.level();
        prepared.opaque = self.doubts.opaque;
        prepared.trust = self.level().into();
        prepared.time_style = sql
            .contains('\'')
            .then_some(self.channel.settings.time_style);
        prepared.spread = Spread::of(sql, &prepared.kind, &said.tables);
        if let Tables::OfTier(tier) = said.tables {
            prepared.tier = Some(tier);
        }
        let prepared = Arc::new(prepared);
        if is_named {
            self.statements
                .put(key.as_deref().unwrap_or(sql), Arc::clone(&prepared));
        }
        Ok(prepared)
    }

    /// Sends texts to be parsed and described, each as a request of its own, after a request that closes the
    /// statements dropped from the cache, and those that are `replaced`. Waits for the responses.
    ///
    /// If a text could go on to another server, that first request is always sent. A server that does not answer it was
    /// gone before it saw the text.
    pub(crate) fn ask(
        &mut self,
        asked: &[ToDescribe<'_>],
        replaced: &[&str],
        in_savepoints: bool,
        call: &Call<'_>,
    ) -> Result<Vec<Result<Response, Failure>>> {
        let (dropped, is_picodata) = (self.statements.take_dropped(|_| false), self.is_picodata());
        let unused = std::mem::take(&mut self.names.unused);
        let replaced = &[replaced, &Vec::from_iter(unused.iter().map(|name| &**name))].concat();
        let mut responses = Vec::with_capacity(asked.len() + 1);
        let closes =
            !dropped.is_empty() || !replaced.is_empty() || self.options.has_other_servers();
        let queued = self.channel.queue(|requests| {
            let names = dropped
                .iter()
                .flat_map(|known| [&known.name, &known.witness]);
            for name in names
                .flatten()
                .map(|name| &**name)
                .chain(replaced.iter().copied())
            {
                message::close(name, requests.messages)?;
            }
            for name in replaced.iter().filter(|_| !is_picodata) {
                message::close(&witness_name(name), requests.messages)?;
            }
            if closes {
                message::sync(requests.messages)?;
                responses.push(Response::new(TO_CLOSE, requests.end()));
            }
            for asked in asked {
                let name = asked.name.as_deref().unwrap_or_default();
                if in_savepoints {
                    message::query(SAVEPOINT, requests.messages)?;
                    responses.push(Response::new(TO_QUERY, requests.end()));
                }
                let declared = own_types::numbers(
                    &[&asked.typing.declared[..], &asked.typing.fitted].concat(),
                );
                let text = match name.is_empty() || is_picodata {
                    true => asked.text.as_ref().into(),
                    false => self.options.pooler.edition_of(asked.sql, &asked.text),
                };
                message::prepare(name, &text, &declared, requests.messages)?;
                let may_need = !name.is_empty() && !is_picodata && !asked.kind.facts.is_own;
                let witness = may_need
                    .then(|| witness_of(&asked.text, self.dialect))
                    .flatten();
                if let Some(witness) = &witness {
                    // Without a Sync between them, the table stays locked, and both see the same columns.
                    let (text, out) = (
                        self.options.pooler.edition_of(asked.sql, witness),
                        &mut *requests.messages,
                    );
                    out.truncate(out.len() - SYNC_SIZE);
                    message::prepare(&witness_name(name), &text, &[], out)?;
                }
                let parts = if witness.is_some() {
                    TO_PARSE_WITNESSED
                } else {
                    TO_PARSE
                };
                let mut response = Response::new(parts, requests.end());
                response.has_witness = witness.is_some();
                responses.push(response);
                if in_savepoints {
                    let end = if asked.typing.releases { RELEASE } else { UNDO };
                    message::query(end, requests.messages)?;
                    responses.push(Response::new(TO_QUERY, requests.end()));
                }
            }
            Ok(())
        });
        if let Err(error) = queued {
            self.statements.requeue_dropped(dropped);
            return Err(error);
        }
        let after = responses.len().saturating_sub(1);
        self.channel.stream.expect(ResponsePattern::before(after));
        let first_end = responses
            .first()
            .map_or(u64::MAX, |first| first.request_end);
        let unanswered = self.channel.outstanding();
        let said = responses
            .into_iter()
            .map(|response| read_description(response, &mut self.channel, call))
            .collect::<Result<Vec<_>, Failure>>();
        self.channel.stream.expect(ResponsePattern::One);
        match said {
            Ok(said) => {
                let said = said.into_iter().skip(usize::from(closes));
                // Each description has a response to SAVEPOINT before it, and one to the rollback after it.
                let (before, each) = if in_savepoints { (1, 3) } else { (0, 1) };
                let mut said: Vec<_> = said.skip(before).step_by(each).collect();
                let lacks_room =
                    |one: &Result<_, Failure>| one.as_ref().is_err_and(|one| is_full(&one.error));
                // That says nothing about the text, so no caller may go on without its description.
                match said
                    .iter()
                    .position(lacks_room)
                    .map(|at| said.swap_remove(at))
                {
                    Some(Err(failure)) => Err(failure.error),
                    _ => Ok(said),
                }
            }
            Err(failure) => {
                let has_seen_text = match closes {
                    true => self.channel.outstanding() < unanswered,
                    false => self.channel.outcome(first_end) == Outcome::Unknown,
                };
                // A server that shuts down says so.
                let may_have_crashed = has_seen_text
                    && failure.error.kind() == ErrorKind::Disconnected
                    && !self.channel.is_stopped;
                self.abandon(&failure);
                let error = failure.error.with_outcome(Outcome::NotSent);
                Err(error.with_suspect_text(may_have_crashed))
            }
        }
    }

    /// Reports whether a statement that was prepared earlier has to be prepared again for these values.
    #[inline]
    pub(crate) fn must_check_types(&self, known: &Prepared, params: ParamsRef<'_>) -> bool {
        if known
            .time_style
            .is_some_and(|style| style != self.channel.settings.time_style)
        {
            return true;
        }
        if known.naming != self.naming() && known.parses(params, |_, _| false) {
            return true;
        }
        (known.names_present || !known.narrow.is_empty())
            && !self.is_of_transaction(known)
            && (known.names_present || known.narrows(params, &self.channel.settings))
    }

    /// Reports whether a statement was prepared in the open transaction, whose locks keep other sessions from outdating it, and
    /// this one has called nothing that may have. A statement that calls a function itself would never be spared otherwise.
    pub(super) fn is_of_transaction(&self, known: &Prepared) -> bool {
        // A rollback to a savepoint frees locks, and raises the level.
        self.in_transaction()
            && known.level == self.level()
            && (known.opaque == self.doubts.opaque || known.kind.is_opaque())
            && known.narrow.transaction == Some(self.transactions_ended())
    }

    /// Forgets the statement of a text if it has to be prepared again for the values of one of these runs.
    pub(crate) fn forget_if_narrow(&mut self, sql: &str, runs: &[BatchItem]) {
        let known = self.statements.get(sql);
        let Some(known) = known.filter(|known| !known.narrow.is_empty()).cloned() else {
            return;
        };
        let must_check = |run: &BatchItem| {
            let found = run
                .params
                .with_values(|values| Ok(self.must_check_types(&known, values)));
            // Sending the values reports what is wrong with them.
            found.unwrap_or_default()
        };
        if runs.iter().any(must_check) {
            self.statements.remove(sql);
        }
    }

    /// Forgets the statement of a text after the server has found it outdated.
    pub(crate) fn forget_stale(&mut self, sql: &str) {
        self.doubts.add();
        self.channel.hiding.note_stale();
        self.statements.remove(sql);
        self.options.pooler.note_outdated(sql, false);
        if let Some(observer) = &self.options.observer {
            observer.outdated(sql);
        }
    }
}

/// Reads a response without rows to its end. The inner error is what the server reports about the text; the outer one
/// is what kept it from responding.
fn read_description(
    mut response: Response,
    channel: &mut Channel,
    call: &Call<'_>,
) -> Result<Result<Response, Failure>, Failure> {
    loop {
        match response.advance(channel) {
            Ok(Progress::Wait) => channel.receive(call)?,
            Ok(_) => {
                response.tables = std::mem::take(&mut channel.unasked.tables);
                return Ok(Ok(response));
            }
            Err(failure) if failure.cause == Cause::Broken => return Err(failure),
            Err(failure) => return Ok(Err(failure)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_sessions_have_a_name_in_common() {
        let (mut one, mut other) = (Names::default(), Names::default());
        let names = [one.next(), one.next(), other.next()].map(Result::unwrap);
        assert_ne!(names[0], names[1]);
        let prefix = |name: &str| name.split_once('_').unwrap().0.to_owned();
        assert_eq!(prefix(&names[0]), prefix(&names[1]));
        assert_ne!(prefix(&names[0]), prefix(&names[2]));
        assert_eq!(prefix(&names[0]).len(), 25);
    }
}
