//! A call of a pool returns its connection when it ends, which rolls back an open transaction. The statements after its BEGIN
//! would each be committed, on any connection. So a call that would leave a transaction open is refused.

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Effect, Text};
use crate::value::params::BatchItem;

impl Connection {
    /// Fails if `sql` would leave a transaction open, where none is open yet.
    #[inline]
    pub(crate) fn check_pool_call(&self, sql: &Text<'_>) -> Result<()> {
        match self.may_open(sql) {
            true => self.refuse_open(std::iter::once(sql.as_str())),
            false => Ok(()),
        }
    }

    /// The same for the statements of a batch.
    pub(crate) fn check_pool_batch(&mut self, items: &[BatchItem]) -> Result<()> {
        // Many batches repeat one statement.
        let mut equals = items.chunk_by(|one, next| std::sync::Arc::ptr_eq(&one.sql, &next.sql));
        if !equals.any(|equal| self.may_open(&Text::new(&equal[0].sql))) {
            return Ok(());
        }
        let checked = self.refuse_open(items.iter().map(|item| &*item.sql));
        checked.inspect_err(|error| {
            self.report_batch(items);
            self.report_rest(Some(error));
        })
    }

    #[inline]
    fn may_open(&self, sql: &Text<'_>) -> bool {
        !sql::is_ordinary(sql)
            && matches!(
                self.session.texts().facts(sql).effect,
                Effect::Begin | Effect::Savepoint
            )
    }

    #[cold]
    fn refuse_open<'a>(&self, texts: impl Iterator<Item = &'a str>) -> Result<()> {
        // A session with Picodata has an error of its own, and an option against it.
        let has_transactions = self.session.peek().is_none_or(|one| one.has_transactions());
        if !has_transactions || self.in_transaction() || !sql::leaves_open(texts, self.dialect()) {
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Misuse,
            "the call would leave a transaction open on a pool, whose next statement may run on another connection: use the \
             pool's call that begins a transaction (begin, transaction, BeginTx), or hold one connection (acquire, Conn), or \
             end the transaction in the same script or batch",
        ))
    }
}
