//! refinery's traits, for a pool, a connection and a client.
//!
//! refinery's own `migrate` reads the history without a lock, and then runs a migration and records it in two transactions.
//! Instances that start together would all run it. So `steps` replaces that method.

mod history;
mod script;
mod steps;

use refinery_core::error::WrapMigrationError;
use refinery_core::traits::sync::{Migrate, Query, Transaction};
use refinery_core::{Migration, Report, Target};

use crate::api::pool::Pool;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::migrations::steps::Run;

/// Lends the connection that migrates.
trait Source {
    fn lend<R>(&mut self, work: impl FnOnce(&mut Connection) -> R) -> Result<R>;
}

impl Source for Pool {
    fn lend<R>(&mut self, work: impl FnOnce(&mut Connection) -> R) -> Result<R> {
        Ok(work(&mut self.acquire()?))
    }
}

impl<C: AsMut<Connection>> Source for C {
    fn lend<R>(&mut self, work: impl FnOnce(&mut Connection) -> R) -> Result<R> {
        Ok(work(self.as_mut()))
    }
}

macro_rules! migrate {
    ($type:ty) => {
        impl Transaction for $type {
            type Error = Error;

            /// Always fails. Only `Runner::run_iter` calls it.
            fn execute<'a, T: Iterator<Item = &'a str>>(&mut self, _: T) -> Result<usize> {
                let text = "refinery's run_iter runs a migration and records it in separate transactions, so it could be applied \
                            twice; call run, with set_target to stop at a version";
                Err(Error::new(ErrorKind::Unsupported, text))
            }
        }

        impl Query<Vec<Migration>> for $type {
            fn query(&mut self, query: &str) -> Result<Vec<Migration>> {
                self.lend(|connection| history::read(connection, query))?
            }
        }

        /// Each migration is applied once, in one transaction with its record, however many instances run it together.
        /// See docs/rust-structs.md.
        impl Migrate for $type {
            fn assert_migrations_table(&mut self, table: &str) -> Result<usize, refinery_core::Error> {
                let sql = Self::assert_migrations_table_query(table);
                let created = self.lend(|connection| steps::locked(connection, |locked| locked.exec(&sql, ())));
                (created.and_then(|done| done.map(|_| 1))).migration_err("error asserting migrations table", None)
            }

            fn migrate(
                &mut self,
                migrations: &[Migration],
                abort_divergent: bool,
                abort_missing: bool,
                grouped: bool,
                target: Target,
                table: &str,
            ) -> Result<Report, refinery_core::Error> {
                let run = Run { migrations, abort_divergent, abort_missing, grouped, target, table };
                self.lend(|connection| run.on(connection)).migration_err("error connecting", None)?
            }
        }
    };
}

migrate!(Pool);
migrate!(Connection);
#[cfg(feature = "postgres")]
migrate!(crate::client::Client);
