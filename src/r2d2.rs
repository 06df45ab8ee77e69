//! An `r2d2` connection manager for this driver, for programs and libraries that expect an `r2d2` pool.
//!
//! ```no_run
//! use quorate::r2d2::ConnectionManager;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let manager = ConnectionManager::open("dqlite://10.0.0.1:9001,10.0.0.2:9001/app")?;
//! let pool = r2d2::Pool::new(manager)?;
//! let mut connection = pool.get()?;
//! connection.execute("INSERT INTO item (name) VALUES (?)", ("brick",))?;
//! # Ok(()) }
//! ```
//!
//! A program that has the choice should use the driver's own [`Pool`]. It opens a connection on the thread of the
//! call that needs it, within the deadline of that call. It reports at once why there is no connection, instead of
//! "timed out". If a statement cannot have been applied, it retries it on the new leader. It spreads the calls
//! over Picodata's instances, and does not ping the server before each use.

use std::marker::PhantomData;
use std::time::Duration;

use ::r2d2::ManageConnection;

use crate::api::pool::Pool;
use crate::config::Config;
use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Result};
use crate::net::deadline::Deadline;

/// How long an idle connection may take to respond to a ping before it is replaced. Idle connections are pinged one
/// after another until one responds, while the program waits for a connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Opens the connections of an `r2d2::Pool`, for any database that this driver supports.
///
/// The number of connections and their lifetime are configured in `r2d2`; `pool_max_conns` has no effect. The other
/// options of the connection string apply, including `timeout` and `on_connect`.
///
/// A connection is replaced if it is returned with an open transaction, with session state (`SET`, `PRAGMA`, temporary
/// tables) or disconnected. It is also replaced if it does not respond within a second when it is checked out. A
/// connection on which a call was cancelled is kept if the server has responded since.
///
/// So the settings that an r2d2 connection customizer makes apply at each checkout, but the connection is replaced and
/// `on_acquire` runs again after each use. Use the option `on_connect` to avoid that cost.
#[derive(Debug, Clone)]
pub struct ConnectionManager<C = Connection> {
    pool: Pool,
    connections: PhantomData<fn() -> C>,
}

impl<C> ConnectionManager<C> {
    fn of(mut config: Config) -> Result<Self> {
        config.pool.max_conns = u32::MAX;
        config.pool.min_conns = 0;
        Ok(ConnectionManager {
            pool: Pool::with_config(config)?,
            connections: PhantomData,
        })
    }
}

impl ConnectionManager {
    /// Creates a manager from a connection string; see [`Pool::open`].
    ///
    /// # Errors
    ///
    /// Same as [`Pool::open`].
    pub fn open(url: &str) -> Result<Self> {
        ConnectionManager::of(Config::parse(url)?)
    }

    /// Creates a manager from a configuration; see [`Pool::with_config`].
    ///
    /// # Errors
    ///
    /// Same as [`Pool::open`].
    pub fn with_config(config: Config) -> Result<Self> {
        ConnectionManager::of(config)
    }
}

#[cfg(feature = "postgres")]
impl ConnectionManager<crate::client::Client> {
    /// Creates a manager whose connections are used like those of the `postgres` crate. In a program written for
    /// `r2d2_postgres`, this type replaces `PostgresConnectionManager<NoTls>`.
    ///
    /// # Errors
    ///
    /// Same as [`Pool::open`].
    pub fn clients(config: Config) -> Result<Self> {
        ConnectionManager::of(config)
    }
}

impl<C> ManageConnection for ConnectionManager<C>
where
    C: From<Connection> + AsMut<Connection> + Send + 'static,
{
    type Connection = C;
    type Error = Error;

    fn connect(&self) -> Result<C> {
        self.pool.acquire().map(C::from)
    }

    fn is_valid(&self, connection: &mut C) -> Result<()> {
        let connection = connection.as_mut();
        connection.set_deadline(Some(Deadline::after(ANSWER_TIMEOUT)));
        let answered = connection.ping();
        connection.set_deadline(None);
        if answered.is_ok() && connection.is_replaced() {
            // The new session lacks what a customizer has set.
            let message = "the connection has lost its session";
            return Err(Error::new(ErrorKind::Disconnected, message));
        }
        answered
    }

    fn has_broken(&self, connection: &mut C) -> bool {
        !connection.as_mut().reset_for_reuse()
    }
}
