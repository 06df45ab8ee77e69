//! Runs a text that is not likely to come again in one round trip, without having it described and prepared first.
//!
//! Only with `parameter_types=value` do the parameters need no description. The columns are requested as text. A program that
//! writes values into its SQL sends many texts that differ only in those, so a text runs in this way if it is new, and the
//! session has described one like it. That has also looked up the types of the columns, which would now have to wait until all rows
//! are in memory. A text that does come again is prepared.

use crate::error::{Error, Outcome, Result};
use crate::net::call::Call;
use crate::pool::driver::ExecResult;
use crate::postgres::error::{Failure, placed};
use crate::postgres::kind::Kind;
use crate::postgres::message;
use crate::postgres::own_types::{self, OwnTypes};
use crate::postgres::response::{Progress, Response, TO_TEXT};
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{
    in_order, plain_read, recalls_number, rewritten, style_of, untyped,
};
use crate::postgres::value::check::is_collection;
use crate::postgres::value::encode::TEXT;
use crate::sql::Text;
use crate::value::params::{ParamsRef, check_count};

impl PostgresSession {
    /// Returns the kind of a text that is not in the cache, if it is to run without a description.
    pub(super) fn kind_if_once(&mut self, sql: &Text<'_>, params: ParamsRef<'_>) -> Option<Kind> {
        let options = &self.options;
        if !options.has_own_types
            || self.is_picodata()
            || options.binary_types.is_some()
            || self.submitted.is_some()
            || self.transaction.is_due()
        {
            return None;
        }
        // The checks of these need the types that the server derives.
        let has_collection = match params {
            ParamsRef::Positional(values) => values.iter().any(is_collection),
            ParamsRef::Named(named) => named.iter().any(|(_, value)| is_collection(value)),
        };
        let has_iso_times =
            (self.channel.settings.get("DateStyle")).is_some_and(|style| style.starts_with(b"ISO"));
        if has_collection || !has_iso_times || !self.seen.is_variation(sql) || recalls_number(sql) {
            return None;
        }
        let kind = self.kind_of(sql).ok()?;
        let facts = &kind.facts;
        let is_usual = kind.preparable && !facts.is_own && !facts.has_several() && !facts.defines;
        (is_usual && (facts.is_select() || facts.verb.is_dml())).then_some(kind)
    }

    /// Runs such a text, and discards its rows.
    pub(super) fn exec_once(
        &mut self,
        sql: &Text<'_>,
        kind: Kind,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<ExecResult> {
        let (mut response, first) = self.start_once(sql, kind, params, call)?;
        let count = match first {
            Progress::End(count) => count,
            _ => self
                .finish(&mut response, call)
                .map_err(|failure| failure.error)?,
        };
        self.completed(&kind, &response, count)
    }

    /// Runs such a text, and begins to read its rows.
    pub(super) fn query_once(
        &mut self,
        sql: &Text<'_>,
        kind: Kind,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let (mut response, first) = self.start_once(sql, kind, params, call)?;
        let shape = match self.shape_of(std::mem::take(&mut response.columns), call) {
            Ok(shape) => shape,
            Err(failure) => {
                // The statement has run, but its rows cannot be read.
                if !self.channel.is_broken && matches!(first, Progress::Row(_)) {
                    drop(self.finish(&mut response, call));
                }
                return Err(failure.error.with_outcome(Outcome::Unknown));
            }
        };
        self.begin_rows(shape, &kind, response, first)?;
        if self.reading.is_open() {
            let (text, _) = rewritten(sql, params, &self.options, self.dialect)?;
            self.reading.plain_read = plain_read(&text, &kind);
        }
        Ok(())
    }

    /// Sends a text, and waits for its first row or its end.
    fn start_once(
        &mut self,
        sql: &Text<'_>,
        kind: Kind,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<(Response, Progress)> {
        let (option, dialect) = (self.options.placeholders, self.dialect);
        let (text, names) = rewritten(sql, params, &self.options, dialect)?;
        let values = in_order(params, names.as_ref())?;
        let rule = match text.contains('$') {
            true => OwnTypes::alone(&text, dialect, true),
            false => OwnTypes::default(),
        };
        check_count(rule.len(), values.len())?;
        let declared = own_types::numbers(&Vec::from_iter(rule.of(&values)));
        let values = untyped(values);
        let mut response = self.channel.queue(|requests| {
            let values = (&*values, &*declared);
            message::write_text(&text, values, Server::Postgres, &[TEXT], requests.messages)?;
            Ok::<_, Error>(Response::new(TO_TEXT, requests.end()).of(kind.evidence()))
        })?;
        let local = self.note_run(sql, kind, Some(params));
        let first = response.next(&mut self.channel, call).map_err(|failure| {
            let Failure { error, .. } = self.failed_request(failure, &mut response);
            placed(error, sql, (style_of(params, option), dialect))
        })?;
        self.doubts
            .note_local(local, self.channel.transactions_ended);
        Ok((response, first))
    }
}
