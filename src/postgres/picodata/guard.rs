//! What a text means on Picodata, and the option `crash_guard`. `hazards` says what is refused.

use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::pool::copying::no_copy;
use crate::pool::inbox::no_notifications;
use crate::postgres::kind::Kind;
use crate::postgres::options::ConnectOptions;
use crate::postgres::outcome::Atomicity;
use crate::postgres::picodata::hazards::{
    UuidGuard, check_text, damaging_uuid, is_about_procedure, with_parameters,
};
use crate::postgres::picodata::outcome::Reach;
use crate::postgres::picodata::own_writes::GlobalWrite;
use crate::postgres::picodata::weight::weight_of;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{ToDescribe, Typing, rewritten};
use crate::sql::{
    Effect, Facts, Keyword, SessionEffect, Text, has_insert, is_call, procedure_body,
    without_comments,
};
use crate::value::params::{BatchItem, Params, ParamsRef};

/// Returns the kind of a text with these facts, with the checks that its values need.
///
/// # Errors
///
/// [`ErrorKind::Unsupported`] for what Picodata does not have, and for a text that is a hazard.
pub(crate) fn kind_of(sql: &str, facts: Facts, options: &ConnectOptions) -> Result<Kind> {
    if facts.copies {
        return Err(no_copy("picodata"));
    }
    let mut kind = Kind::of(sql, facts)?;
    let sql = &*without_comments(sql);
    let reach = Reach::of(sql, &facts);
    if facts.effect != Effect::None && !options.allow_transactions {
        return Err(Error::new(
            ErrorKind::Unsupported,
            "picodata has no transactions: it accepts begin, commit and rollback but does nothing, so a change that seems \
             to be rolled back stays in the database; each statement is committed by itself",
        ));
    }
    if facts.listens && facts.verb == Keyword::Other {
        return Err(no_notifications("picodata"));
    }
    kind.atomicity = Atomicity::Picodata(reach);
    kind.weight = weight_of(sql, &facts);
    if is_call(sql) {
        kind.global_write = GlobalWrite::Perhaps;
    }
    // A block takes parameters.
    kind.preparable |= facts.verb == Keyword::Do && !facts.has_several();
    // Only a text that is prepared can be amended.
    let is_procedure = procedure_body(sql).is_some();
    kind.preparable |= is_procedure;
    // It keeps no state for a session.
    kind.facts.leaves = SessionEffect::None;
    (
        kind.facts.marks,
        kind.facts.drops_prepared,
        kind.facts.listens,
    ) = (false, false, false);
    if !options.crash_guard || reach == Reach::Nowhere {
        return Ok(kind);
    }
    check_text(sql)?;
    kind.inserts_in_block = reach == Reach::Block && has_insert(sql);
    if kind.preparable || is_about_procedure(sql) {
        let uuids = kind.uuids.insert(UuidGuard::of(sql));
        // CALL and CREATE PROCEDURE cannot be prepared with parameters, so the type of the literal stays unknown.
        if uuids.has_literal && (is_procedure || !kind.preparable) {
            return Err(damaging_uuid());
        }
    }
    Ok(kind)
}

impl PostgresSession {
    /// Does the same as [`check_literals`](Self::check_literals) for a statement of a batch. `has_defined` says whether one
    /// before it changes the schema.
    pub(crate) fn check_literals_of(
        &mut self,
        item: &BatchItem,
        kind: Kind,
        has_defined: bool,
        call: &Call<'_>,
    ) -> Result<()> {
        match kind.uuids {
            // The server would tell the type that the literal has before that change.
            Some(uuids) if uuids.has_literal && has_defined => Err(damaging_uuid()),
            Some(uuids) if uuids.has_literal && self.statements.get(&item.sql).is_none() => {
                let sql = &Text::new(&item.sql);
                (item.params).with_values(|params| self.check_literals(sql, kind, params, call))
            }
            _ => Ok(()),
        }
    }

    /// Returns an error if a literal of the text would be a damaging UUID, unless the server takes it for a text. Runs
    /// nothing. Costs a round trip if there is such a literal.
    pub(crate) fn check_literals(
        &mut self,
        sql: &Text<'_>,
        kind: Kind,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        let Some(uuids) = kind.uuids.filter(|uuids| uuids.has_literal) else {
            return Ok(());
        };
        let (text, _) = rewritten(sql, params, &self.options, self.dialect)?;
        let (text, own) = with_parameters(&text);
        self.drain(call)?;
        let asked = ToDescribe {
            sql: &text,
            text: text.as_str().into(),
            names: None,
            kind,
            name: None,
            typing: Typing::default(),
        };
        let refusal = match self.describe(vec![asked], false, false, call)?.pop() {
            Some(Ok(described)) => {
                let uuids = described.kind.uuids.unwrap_or(uuids);
                let added = described.params.get(own..).unwrap_or_default();
                if !added.is_empty() && !added.iter().any(|one| uuids.may_be_uuid(one)) {
                    return Ok(());
                }
                damaging_uuid()
            }
            Some(Err(error)) => damaging_uuid().context(format_args!(
                "the type of a literal cannot be determined ({})",
                error.message()
            )),
            None => damaging_uuid(),
        };
        Err(refusal.with_outcome(Outcome::NotSent))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::server::Server;
    use crate::sql::Dialect;

    fn kind(text: &str, allow_transactions: bool) -> Result<Kind> {
        let options = ConnectOptions {
            allow_transactions,
            ..ConnectOptions::new(Server::Picodata, "user")
        };
        kind_of(text, Facts::of(text, Dialect::Postgres), &options)
    }

    #[test]
    fn picodata_gets_no_transaction() {
        for text in [
            "BEGIN",
            "commit",
            "ROLLBACK;",
            "START TRANSACTION",
            "SAVEPOINT a",
        ] {
            assert_eq!(
                kind(text, false).unwrap_err().kind(),
                ErrorKind::Unsupported,
                "{text}"
            );
            assert!(kind(text, true).is_ok());
        }
        assert!(kind("SELECT 'begin'", false).is_ok());
    }

    #[test]
    fn a_block_takes_parameters() {
        let block = "DO $$ BEGIN UPDATE t SET a = $1 WHERE b = $2; END $$";
        assert!(kind(block, false).unwrap().preparable);
    }
}
