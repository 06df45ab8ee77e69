//! Applies the option `crash_guard` to the texts of a session with Picodata. `hazards` says what is refused.

use crate::error::{Outcome, Result};
use crate::net::call::Call;
use crate::postgres::hazards::{
    UuidGuard, check_text, damaging_uuid, is_about_procedure, with_parameters,
};
use crate::postgres::outcome::Atomicity;
use crate::postgres::outcome::picodata::Reach;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{Kind, ToDescribe, rewritten};
use crate::value::params::ParamsRef;

impl PostgresSession {
    /// Returns the kind of a text with the checks that its values need, or an error if the text itself is a hazard.
    pub(crate) fn guarded(&self, sql: &str, mut kind: Kind) -> Result<Kind> {
        let Atomicity::Picodata(reach) = kind.atomicity else {
            return Ok(kind);
        };
        if !self.options.crash_guard || reach == Reach::Nowhere {
            return Ok(kind);
        }
        check_text(sql)?;
        if !kind.preparable && !is_about_procedure(sql) {
            return Ok(kind);
        }
        kind.uuids = UuidGuard::of(sql);
        // CALL and CREATE PROCEDURE cannot be prepared with parameters, so the type of the literal stays unknown.
        match kind.uuids.has_literal && !kind.preparable {
            true => Err(damaging_uuid()),
            false => Ok(kind),
        }
    }

    /// Returns an error if a literal of the text would be a damaging UUID, unless the server takes it for a text. Runs
    /// nothing. Costs a round trip if there is such a literal.
    pub(crate) fn check_literals(
        &mut self,
        sql: &str,
        kind: Kind,
        params: ParamsRef<'_>,
        call: &Call<'_>,
    ) -> Result<()> {
        if !kind.uuids.has_literal {
            return Ok(());
        }
        let (text, _) = rewritten(sql, params, self.options.placeholders, self.dialect)?;
        let (text, own) = with_parameters(&text);
        self.drain(call)?;
        let asked = ToDescribe {
            sql: &text,
            text: text.as_str().into(),
            names: None,
            kind,
            name: None,
        };
        let refusal = match self.describe(vec![asked], false, false, call)?.pop() {
            Some(Ok(described)) => {
                let added = described.params.get(own..).unwrap_or_default();
                if !added.is_empty() && !added.iter().any(|one| kind.uuids.may_be_uuid(one)) {
                    return Ok(());
                }
                damaging_uuid()
            }
            Some(Err(error)) => damaging_uuid().context(format_args!(
                "the type of a literal cannot be found out ({})",
                error.message()
            )),
            None => damaging_uuid(),
        };
        Err(refusal.with_outcome(Outcome::NotSent))
    }
}
