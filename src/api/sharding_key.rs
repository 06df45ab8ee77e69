//! The sharding key of a table, for use by a program.

use std::fmt;
use std::sync::Arc;

use crate::api::pool::Pool;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::net::single_flight::Turn;
use crate::pool::capabilities::{Instances, TableSharding};
use crate::pool::driver::RoutingHint;
use crate::sql::Text;
use crate::value::params::Params;

/// The columns by which the rows of a Picodata table are spread over the instances. The key computes the bucket of a
/// row, and checks out a connection to the instance that has it.
///
/// [`Pool::sharding_key`] returns a key. A statement that runs on the master of its bucket needs no extra network hop
/// within the cluster. Any other instance can run it too, at the cost of that hop. While buckets move, connections go
/// to any instance: see [`Pool::wait_balanced`]. A key describes the table as it was when the key was requested.
/// Requesting it again costs no round trip while the schema is the same.
///
/// Cloning is cheap. Any thread may use a key. It keeps the pool open.
///
/// ```no_run
/// # fn main() -> quorate::Result<()> {
/// let pool = quorate::Pool::open("picodata://app@10.0.0.1:4327/app")?;
/// let key = pool.sharding_key("orders")?;
/// let mut connection = key.connection((42,))?;
/// connection.exec("UPDATE orders SET paid = true WHERE id = $1", (42,))?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct ShardingKey {
    pool: Pool,
    key: Arc<dyn TableSharding>,
}

impl Pool {
    /// Returns the sharding key of a Picodata table, which tells a program where a row is stored: see
    /// [`ShardingKey`]. `table` is the name as it is in the table `_pico_table`.
    ///
    /// A cached key is returned at once. Otherwise one thread reads it, with up to four queries over a connection of
    /// the pool, while other callers wait for it.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`] if the table is global, if the database is dqlite or
    /// plain PostgreSQL, or if the server is older than 25.5.1 and the user may not read `_pico_tier` either.
    /// [`ErrorKind::Database`] if there is no such table. Otherwise the same as
    /// [`acquire`](Pool::acquire).
    pub fn sharding_key(&self, table: impl AsRef<str>) -> Result<ShardingKey> {
        ShardingKey::read(self, table.as_ref())
    }
}

impl ShardingKey {
    fn read(pool: &Pool, table: &str) -> Result<ShardingKey> {
        Ok(ShardingKey {
            key: pool.table_sharding(table)?,
            pool: pool.bounded(None, None),
        })
    }

    /// Returns the name of the table.
    pub fn table(&self) -> &str {
        self.key.table()
    }

    /// Returns the tier that has the buckets of the table.
    pub fn tier(&self) -> &str {
        self.key.tier()
    }

    /// Returns the names of the columns, in the order of values that are given by position.
    pub fn columns(&self) -> &[String] {
        self.key.columns()
    }

    /// Returns the bucket of a row with these values in the columns of the key, given by position or by column name.
    /// Buckets are numbered from 1 to the number of buckets of the tier. Never blocks.
    ///
    /// A value must have the type of its column, except that an integer may be given for a double or a decimal. The
    /// bucket is the one that the server computes for parameters as this library sends them.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`](crate::ErrorKind::Misuse) if a column has no value or two, or if there is no such column.
    /// [`ErrorKind::Conversion`](crate::ErrorKind::Conversion) if a value has a different type from its column, or is a
    /// decimal that the server would round. Both name the column.
    pub fn bucket(&self, params: impl Params) -> Result<u64> {
        params.with_values(|params| self.key.bucket(params))
    }

    /// Checks out a connection to the master of the bucket of a row with these values in the columns of the key.
    ///
    /// The connection goes to any instance if the buckets are not known to be settled (see
    /// [`Pool::wait_balanced`]), or if the master cannot be reached, is excluded by the pool's role and tier, or
    /// has no free connection.
    ///
    /// Blocks like [`Pool::acquire`], within the configured timeout or until the deadline of
    /// [`within`](ShardingKey::within).
    ///
    /// # Errors
    ///
    /// Same as [`bucket`](ShardingKey::bucket) and [`Pool::acquire`].
    pub fn connection(&self, params: impl Params) -> Result<Connection> {
        let (deadline, cancel) = (self.pool.deadline, self.pool.cancel.as_ref());
        let mut connection = self.acquire(params, deadline, cancel)?;
        connection.end_checkout();
        Ok(connection)
    }

    /// Like [`connection`](ShardingKey::connection), with bounds that apply only to the checkout.
    pub(crate) fn connection_within(
        &self,
        params: impl Params,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<Connection> {
        let mut connection = self.acquire(params, deadline, cancel)?;
        connection.release_bounds();
        Ok(connection)
    }

    fn acquire(
        &self,
        params: impl Params,
        deadline: Option<Deadline>,
        cancel: Option<&CancelHandle>,
    ) -> Result<Connection> {
        let bucket = self.bucket(params)?;
        let tier = self.tier();
        let hint = RoutingHint::Bucket { tier, bucket };
        self.pool.acquire_for_call_within(hint, deadline, cancel)
    }

    /// Returns the same key with a deadline for the connections that are checked out through the returned value, and
    /// for their calls; see [`Pool::within`].
    pub fn within(&self, deadline: impl Into<Deadline>) -> ShardingKey {
        ShardingKey {
            pool: self.pool.within(deadline),
            key: Arc::clone(&self.key),
        }
    }

    /// Returns the same key with a cancel handle for the connections that are checked out through the returned value;
    /// see [`Pool::cancel_with`].
    pub fn cancel_with(&self, handle: &CancelHandle) -> ShardingKey {
        ShardingKey {
            pool: self.pool.cancel_with(handle),
            key: Arc::clone(&self.key),
        }
    }
}

impl Pool {
    fn table_sharding(&self, table: &str) -> Result<Arc<dyn TableSharding>> {
        let (pool, cancel) = (self.inner(), self.cancel.as_ref());
        pool.check_open()?;
        let Some(sharding) = pool.backend.instances().map(Instances::sharding) else {
            return Err(Error::new(
                ErrorKind::Unsupported,
                "dqlite has no sharding keys: every node has all rows",
            ));
        };
        let (deadline, _) = pool.begin(self.deadline, None);
        let turn = {
            let _running = cancel.and_then(CancelHandle::enter);
            let call = Call {
                closing: Some(&pool.closing),
                ..Call::within(deadline, cancel)
            };
            sharding.reading().join(|| sharding.known(table), &call)?
        };
        let _guard = match turn {
            Turn::Ready(key) => return Ok(key),
            Turn::Leader(guard) => guard,
        };
        let mut connection =
            self.acquire_for_call_within(RoutingHint::Any, Some(deadline), cancel)?;
        connection.run(&Text::none(), |session, call| {
            sharding.read_table(table, session, call)
        })
    }
}

impl fmt::Debug for ShardingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardingKey")
            .field("table", &self.table())
            .field("tier", &self.tier())
            .field("columns", &self.columns())
            .finish_non_exhaustive()
    }
}
