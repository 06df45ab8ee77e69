//! A call of a pool returns its connection when it ends, and the next one may get any other. So a call is refused if it would
//! leave something that only serves later ones, such as a transaction or a setting, or reads what an earlier one has left.

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Defaults, Dialect, Effect, Passing, Text};
use crate::value::params::BatchItem;

const HOLD: &str = "hold one connection (acquire, Conn)";

impl Connection {
    /// Fails if `sql` needs the same connection for another call, where no transaction is open yet.
    #[inline]
    pub(crate) fn check_pool_call(&self, sql: &Text<'_>) -> Result<()> {
        match self.may_need_more(sql) {
            true => self.refuse(std::iter::once(sql.as_str())),
            false => Ok(()),
        }
    }

    /// The same for the statements of a batch.
    pub(crate) fn check_pool_batch(&mut self, items: &[BatchItem]) -> Result<()> {
        // Many batches repeat one statement.
        let mut equals = items.chunk_by(|one, next| std::sync::Arc::ptr_eq(&one.sql, &next.sql));
        if !equals.any(|equal| self.may_need_more(&Text::new(&equal[0].sql))) {
            return Ok(());
        }
        let checked = self.refuse(items.iter().map(|item| &*item.sql));
        checked.inspect_err(|error| {
            self.report_batch(items);
            self.report_rest(Some(error));
        })
    }

    #[inline]
    fn may_need_more(&self, sql: &Text<'_>) -> bool {
        // SQLite's counters are functions without arguments.
        let may_count = || sql.contains("()") || sql.contains("( ");
        if self.dialect() == Dialect::Sqlite && sql::is_ordinary(sql) && !may_count() {
            return false;
        }
        let facts = self.session.texts().facts(sql);
        facts.needs_neighbour || matches!(facts.effect, Effect::Begin | Effect::Savepoint)
    }

    #[cold]
    fn refuse<'a>(&self, texts: impl Iterator<Item = &'a str> + Clone) -> Result<()> {
        // A session with Picodata has no state. For a transaction it has an error of its own, and an option against it.
        let has_transactions = self.session.peek().is_none_or(|one| one.has_transactions());
        if !has_transactions || self.in_transaction() {
            return Ok(());
        }
        let (config, dialect) = (&self.session.pool.config, self.dialect());
        let on_connect: Vec<&str> = config.pool.on_connect.iter().collect();
        let defaults = Defaults {
            on_connect: &on_connect,
            busy_timeout: config.busy_timeout(),
        };
        let text = if sql::leaves_open(texts.clone(), dialect) {
            format!(
                "the call would leave a transaction open on a pool, whose next statement may run on another connection: use the \
                 pool's call that begins a transaction (begin, transaction, BeginTx), or {HOLD}, or end the transaction in the \
                 same script or batch"
            )
        } else if let Some(unused) = sql::unused_effect(texts.clone(), dialect, &defaults) {
            text_of(&unused)
        } else if let Some(name) = (dialect == Dialect::Sqlite)
            .then(|| sql::unset_counter(texts))
            .flatten()
        {
            format!(
                "{name}() would tell of no earlier call of the pool, since each may run on another connection: take the row id \
                 and the count from the result of the write, or {HOLD}"
            )
        } else {
            return Ok(());
        };
        Err(Error::new(ErrorKind::Misuse, text))
    }
}

fn text_of(unused: &Passing) -> String {
    let (what, cure) = match unused {
        Passing::Setting(name, _) => (
            format!("the setting `{}`", name.escape_debug()),
            "put it into the option on_connect for all connections",
        ),
        Passing::Local => (
            "a setting of the transaction".into(),
            "make it in a transaction (begin, transaction, BeginTx)",
        ),
        Passing::Thing(thing) => ((*thing).into(), "use it in the same script or batch"),
    };
    format!(
        "{what} would end with this call of the pool, whose next statement may run on another connection: {cure}, or {HOLD}"
    )
}
