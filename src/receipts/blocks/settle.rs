//! Settles a write on Picodata whose answer was lost.

use serde_json::Value as Json;

use crate::config::Config;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::{Backend, Session, read_rows, read_with};
use crate::receipts::blocks::table::{BLOCK, Table, is_missing};
use crate::receipts::blocks::token::BlockToken;
use crate::receipts::settle::{expired, until_told};
use crate::sql::Text;
use crate::topology::replication;
use crate::value::ValueRef;

/// Reports whether the write of a token was applied. The errors are those of [`settle`].
pub(crate) fn is_applied(
    backend: &dyn Backend,
    config: &Config,
    token: &BlockToken,
    call: &Call<'_>,
) -> Result<bool> {
    settle(backend, config, token, call).map(|changed| changed.is_some())
}

/// Returns the number of changed rows if the write was applied, and `None` if it was not and never will be.
///
/// # Errors
///
/// No master has answered before the end of the call, the receipt has expired, or the answer might not be final. The outcome is
/// `Unknown`.
pub(super) fn settle(
    backend: &dyn Backend,
    config: &Config,
    token: &BlockToken,
    call: &Call<'_>,
) -> Result<Option<u64>> {
    until_told(backend, config, call, |session, call| {
        ask(session, token, call)
    })
}

fn ask(session: &mut dyn Session, token: &BlockToken, call: &Call<'_>) -> Result<Option<u64>> {
    if session.has_transactions() {
        return Err(expired());
    }
    let table = Table::new(&token.tier, Vec::new());
    let close = table.close();
    let params = [token.key, token.receipt.id].map(ValueRef::Int);
    let mut found = None;
    let closed = read_with(session, &Text::known(&close, BLOCK), &params, call, |row| {
        if let [
            ValueRef::Int(number),
            ValueRef::Int(changed),
            master,
            closer,
        ] = row
        {
            found = Some((*number, changed.unsigned_abs(), master == closer));
        }
    });
    match closed {
        Err(error) if is_missing(&error) => return Err(expired()),
        // An instance that has waited in vain for a master has many texts for that.
        Err(error)
            if error.kind() == ErrorKind::Database && !error.message().contains("AccessDenied") =>
        {
            return Err(error.with_kind(ErrorKind::Busy));
        }
        closed => closed?,
    }
    let (number, changed, is_same_master) =
        found.ok_or_else(|| expired().and("while buckets move, ask again later"))?;
    if number >= token.receipt.number {
        return (number == token.receipt.number)
            .then_some(Some(changed))
            .ok_or_else(expired);
    }
    if is_same_master || is_synchronous(session, &table.status(token.key, token.receipt.id), call)?
    {
        return Ok(None);
    }
    Err(Error::new(
        ErrorKind::Unsupported,
        "the new master does not have the write, but with asynchronous replicas it may still get it from the old one; ask \
         again when the old master is back, and look for the rows if the answer stays the same",
    ))
}

/// Reports whether the master of a receipt confirms its transactions with a majority.
/// `query` is that for its [status](Table::status).
pub(super) fn is_synchronous(
    session: &mut dyn Session,
    query: &str,
    call: &Call<'_>,
) -> Result<bool> {
    let mut status = Json::Null;
    read_rows(session, query, call, |row| {
        if let [ValueRef::Json(text)] = row {
            status = serde_json::from_str(text).unwrap_or_default();
        }
    })?;
    Ok(replication::is_synchronous(&status) == Some(true))
}
