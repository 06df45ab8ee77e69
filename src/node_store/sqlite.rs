//! A node store in a table of an SQLite database.

use std::path::{Path, PathBuf};
use std::sync::{Condvar, PoisonError};
use std::time::Duration;

use rusqlite::types::{Type, ValueRef};
use rusqlite::{
    Connection, ErrorCode, OpenFlags, OptionalExtension, Row, TransactionBehavior, params,
};

use crate::error::{Error, ErrorKind, Result};
use crate::lock::Mutex;
use crate::net::deadline::Deadline;
use crate::node_store::{NodeInfo, NodeRole, NodeStore, checked, unknown_role, without_duplicates};
use crate::process::Own;

const DEFAULT_BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// SQLite stores its busy timeout in milliseconds, in an `int`.
const MAX_BUSY_TIMEOUT: Duration = Duration::from_millis(i32::MAX as u64);

/// A node store in a table of an SQLite database, which go-dqlite can read and write too.
///
/// [`open`](SqliteNodeStore::open) uses the table `servers`. [`builder`](SqliteNodeStore::builder) accepts any
/// table, column and filter of an existing database.
///
/// **Ids and roles**: go-dqlite's table contains only addresses. Its nodes are returned with the id 0 and the role
/// [`Voter`](super::NodeRole::Voter), so that a lookup queries them. If the table also has columns `id` and
/// `role`, both declared as an integer type, they are read and written. The table that
/// [`open`](SqliteNodeStore::open) creates has both columns, and go-dqlite can use it: it reads the addresses in
/// the order of the index, and leaves the other two columns NULL, which means the id 0 and a voter. An id above
/// 2⁶³-1 is stored as the negative number with the same 64 bits.
///
/// **Order**: by rowid. A table whose primary key is `id` is ordered by id. For a view or a table without rowids,
/// SQLite chooses the order.
///
/// **Writing** deletes the rows and inserts the new ones in one immediate transaction. Other columns get their
/// defaults. With a filter, only the rows that it selects are deleted (go-dqlite deletes all rows), and a list is
/// refused if the filter would not select it afterwards.
///
/// **Pools** write the leader's list only to a table where that destroys no other data: one that has no filter, and
/// either addresses alone or exactly the columns that [`open`](SqliteNodeStore::open) creates. They only read any other
/// table, unless [`refresh`](SqliteNodeStoreBuilder::refresh) allows more.
///
/// **Blocking**: a call waits for other threads' calls and for other programs' locks, each for at most the busy
/// timeout. One connection stays open while the store exists. A forked child opens a connection for each call.
pub struct SqliteNodeStore {
    /// `None` while a thread uses it. Only the process that opened an SQLite connection may use or close it.
    connection: Own<Mutex<Option<Connection>>>,
    given_back: Condvar,
    table: Table,
    busy_timeout: Duration,
    is_refreshed: bool,
}

/// Selects the database and the table of a [`SqliteNodeStore`].
#[derive(Debug, Clone)]
pub struct SqliteNodeStoreBuilder {
    table: Table,
    create: bool,
    refresh: Option<bool>,
    busy_timeout: Duration,
}

impl SqliteNodeStore {
    /// Opens the store in the table `servers` of the database at `path`, and creates both if they are missing.
    ///
    /// A `path` that begins with `file:` is parsed as an SQLite URI.
    ///
    /// # Errors
    ///
    /// Those of [`SqliteNodeStoreBuilder::open`].
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        Self::builder(path).create(true).open()
    }

    /// Returns a builder for a store in the database at `path`. By default, the schema is `main`, the table is
    /// `servers`, the column is `address`, and nothing is created.
    pub fn builder(path: impl AsRef<Path>) -> SqliteNodeStoreBuilder {
        SqliteNodeStoreBuilder {
            table: Table {
                path: path.as_ref().to_owned(),
                schema: "main".into(),
                name: "servers".into(),
                column: "address".into(),
                filter: None,
                address_only: false,
            },
            create: false,
            refresh: None,
            busy_timeout: DEFAULT_BUSY_TIMEOUT,
        }
    }

    fn with_connection<T>(
        &self,
        deadline: Deadline,
        call: impl FnOnce(&mut Connection) -> Result<T>,
    ) -> Result<T> {
        let left = deadline.remaining().unwrap_or(self.busy_timeout);
        let left = self.busy_timeout.min(left);
        let end = Deadline::after(left);
        if !self.connection.is_ours() {
            let opened = connect(&self.table, false, left);
            return call(&mut opened.map_err(|error| self.table.failed("open", error))?);
        }
        let idle = self.connection.lock();
        let (mut idle, _) = self
            .given_back
            .wait_timeout_while(idle, left, |idle| idle.is_none())
            .unwrap_or_else(PoisonError::into_inner);
        let Some(connection) = idle.take() else {
            let message = format!(
                "{}: other threads have used the store for {left:?}; try again, or raise the busy timeout",
                self.table.path.display(),
            );
            return Err(Error::new(ErrorKind::Store, message));
        };
        drop(idle);
        let mut turn = ConnectionGuard {
            store: self,
            connection: Some(connection),
        };
        let Some(connection) = &mut turn.connection else {
            return Err(Error::new(ErrorKind::Internal, "a connection is missing"));
        };
        // SQLite sleeps in steps that cannot be interrupted, of up to 100 ms for a long timeout.
        connection
            .busy_timeout(end.remaining().unwrap_or_default())
            .map_err(|error| self.table.failed("open", error))?;
        call(connection)
    }
}

/// One thread's use of a store. Dropping it returns the connection, even if the thread panics.
struct ConnectionGuard<'s> {
    store: &'s SqliteNodeStore,
    connection: Option<Connection>,
}

impl Drop for ConnectionGuard<'_> {
    fn drop(&mut self) {
        *self.store.connection.lock() = self.connection.take();
        self.store.given_back.notify_one();
    }
}

impl std::fmt::Debug for SqliteNodeStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SqliteNodeStore")
            .field("table", &self.table)
            .field("busy_timeout", &self.busy_timeout)
            .finish_non_exhaustive()
    }
}

impl NodeStore for SqliteNodeStore {
    fn get(&self) -> Result<Vec<NodeInfo>> {
        self.get_within(Deadline::NONE)
    }

    fn set(&self, nodes: &[NodeInfo]) -> Result<()> {
        self.set_within(nodes, Deadline::NONE)
    }

    fn get_within(&self, deadline: Deadline) -> Result<Vec<NodeInfo>> {
        self.with_connection(deadline, |connection| self.table.get(connection))
    }

    fn set_within(&self, nodes: &[NodeInfo], deadline: Deadline) -> Result<()> {
        let nodes = checked(nodes)?;
        self.with_connection(deadline, |connection| self.table.set(connection, nodes))
    }

    fn is_refreshed(&self) -> bool {
        self.is_refreshed
    }
}

impl SqliteNodeStoreBuilder {
    /// Sets the schema that contains the table. The default is `main`. Under any other name, the database is
    /// attached, so that a filter may use the name.
    pub fn schema(mut self, schema: impl Into<String>) -> Self {
        self.table.schema = schema.into();
        self
    }

    /// Sets the table. The default is `servers`. Any name is allowed, because it is quoted.
    pub fn table(mut self, table: impl Into<String>) -> Self {
        self.table.name = table.into();
        self
    }

    /// Sets the column with the addresses. The default is `address`. Any name is allowed, because it is quoted.
    pub fn column(mut self, column: impl Into<String>) -> Self {
        self.table.column = column.into();
        self
    }

    /// Sets an SQL expression, without `WHERE`, that selects the rows of this cluster. The default is all rows.
    ///
    /// The expression is run unchanged: never build it from untrusted input.
    pub fn filter(mut self, expression: impl Into<String>) -> Self {
        self.table.filter = Some(expression.into());
        self
    }

    /// Sets whether to ignore columns `id` and `role`, if they mean something else. The default is false.
    pub fn address_only(mut self, address_only: bool) -> Self {
        self.table.address_only = address_only;
        self
    }

    /// Sets whether to create the file and the table if they are missing. The default is false.
    pub fn create(mut self, create: bool) -> Self {
        self.create = create;
        self
    }

    /// Sets whether pools replace the rows by the leader's list of nodes, which resets all other columns. By default,
    /// they do so only if the table is nothing but a list of nodes; see [`SqliteNodeStore`].
    pub fn refresh(mut self, refresh: bool) -> Self {
        self.refresh = Some(refresh);
        self
    }

    /// Sets how long a call waits for another thread or for another program's lock. The default is 5 s, and the
    /// maximum 24 days. With zero, a call does not wait.
    pub fn busy_timeout(mut self, timeout: Duration) -> Self {
        self.busy_timeout = timeout.min(MAX_BUSY_TIMEOUT);
        self
    }

    /// Opens the store and reads its list once, so that a wrong name fails here. Blocks like [`NodeStore::get`].
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Store`] if the file is missing or not an SQLite database, if the table or the column is
    /// missing, if the filter is not an SQL expression, or if the list cannot be read. The message contains the
    /// path, [`code`](Error::code) returns SQLite's extended code, and the source is rusqlite's error.
    pub fn open(self) -> Result<SqliteNodeStore> {
        let mut connection = connect(&self.table, self.create, self.busy_timeout)
            .map_err(|error| self.table.failed("open", error))?;
        if self.create {
            self.table
                .create(&mut connection)
                .map_err(|error| self.table.failed("create", error))?;
        }
        self.table.get(&mut connection)?;
        let is_refreshed = match self.refresh {
            Some(refresh) => refresh,
            None => (self.table.is_only_a_list(&connection))
                .map_err(|error| self.table.failed("read", error))?,
        };
        Ok(SqliteNodeStore {
            is_refreshed,
            connection: Own::new(Mutex::new(Some(connection))),
            given_back: Condvar::new(),
            table: self.table,
            busy_timeout: self.busy_timeout,
        })
    }
}

/// Opens the database of a table. If `create` is true, creates a missing file.
fn connect(table: &Table, create: bool, busy_timeout: Duration) -> rusqlite::Result<Connection> {
    let mut flags = OpenFlags::SQLITE_OPEN_READ_WRITE
        | OpenFlags::SQLITE_OPEN_NO_MUTEX
        | OpenFlags::SQLITE_OPEN_URI;
    if create {
        flags |= OpenFlags::SQLITE_OPEN_CREATE;
    }
    let path = &table.path;
    if table.schema.eq_ignore_ascii_case("main") {
        let connection = Connection::open_with_flags(path, flags)?;
        connection.busy_timeout(busy_timeout)?;
        return Ok(connection);
    }
    let connection = Connection::open_in_memory_with_flags(flags)?;
    connection.busy_timeout(busy_timeout)?;
    let path = path
        .to_str()
        .ok_or_else(|| rusqlite::Error::InvalidPath(path.clone()))?;
    connection.execute("ATTACH ?1 AS ?2", params![path, table.schema])?;
    Ok(connection)
}

/// The table of a store: its SQL, and the conversion of its rows.
#[derive(Debug, Clone)]
struct Table {
    path: PathBuf,
    schema: String,
    name: String,
    column: String,
    filter: Option<String>,
    address_only: bool,
}

/// The current shape of a table. Another program may alter it while the store is open.
#[derive(Debug, Clone, Copy)]
struct Shape {
    has_id_and_role: bool,
    has_rowid: bool,
}

impl Table {
    fn create(&self, connection: &mut Connection) -> rusqlite::Result<()> {
        if self.has_rowid(connection)?.is_some() {
            return Ok(());
        }
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let column = quoted(&self.column);
        let id_and_role = match self.address_only {
            true => "",
            false => "id INTEGER, role INTEGER, ",
        };
        transaction.execute_batch(&format!(
            "CREATE TABLE IF NOT EXISTS {self} ({column} TEXT, {id_and_role}UNIQUE({column}))"
        ))?;
        transaction.commit()
    }

    fn get(&self, connection: &mut Connection) -> Result<Vec<NodeInfo>> {
        // The shape and the rows must be read at the same moment.
        let transaction = connection
            .transaction()
            .map_err(|error| self.failed("read", error))?;
        let shape = self.shape(&transaction)?;
        self.rows(&transaction, shape)
    }

    fn set(&self, connection: &mut Connection, mut nodes: Vec<NodeInfo>) -> Result<()> {
        let failed = |error| self.failed("write", error);
        let transaction = connection
            .transaction_with_behavior(TransactionBehavior::Immediate)
            .map_err(failed)?;
        let shape = self.shape(&transaction)?;
        if !shape.has_id_and_role {
            for node in &mut nodes {
                node.id = 0;
                node.role = NodeRole::Voter;
            }
        }
        if self
            .rows(&transaction, shape)
            .is_ok_and(|current| current == nodes)
        {
            return Ok(());
        }
        self.replace_rows(&transaction, shape, &nodes)
            .map_err(failed)?;
        self.require_rows(&transaction, shape, &nodes)?;
        transaction.commit().map_err(failed)
    }

    fn replace_rows(
        &self,
        connection: &Connection,
        shape: Shape,
        nodes: &[NodeInfo],
    ) -> rusqlite::Result<()> {
        connection.execute(&format!("DELETE FROM {self}{}", self.condition()), [])?;
        let column = quoted(&self.column);
        if shape.has_id_and_role {
            let mut insert = connection.prepare(&format!(
                "INSERT INTO {self} ({column}, id, role) VALUES (?1, ?2, ?3)"
            ))?;
            for node in nodes {
                let role = u64::from(node.role).cast_signed();
                insert.execute(params![node.address, node.id.cast_signed(), role])?;
            }
        } else {
            let mut insert =
                connection.prepare(&format!("INSERT INTO {self} ({column}) VALUES (?1)"))?;
            for node in nodes {
                insert.execute([&node.address])?;
            }
        }
        Ok(())
    }

    /// Returns an error unless the table, seen through the filter, has just `nodes`, in any order.
    fn require_rows(
        &self,
        connection: &Connection,
        shape: Shape,
        nodes: &[NodeInfo],
    ) -> Result<()> {
        let found = self.rows(connection, shape)?;
        let message = match nodes.iter().find(|node| !found.contains(node)) {
            Some(node) => match &self.filter {
                Some(filter) => format!(
                    "the filter {filter:?} does not select the new node {:?}; widen the filter",
                    node.address
                ),
                None => format!("the table did not keep the new node {:?}", node.address),
            },
            None if found.len() > nodes.len() => "the table kept old nodes".into(),
            None => return Ok(()),
        };
        Err(self.error(format!("{message}; nothing was changed")))
    }

    fn rows(&self, connection: &Connection, shape: Shape) -> Result<Vec<NodeInfo>> {
        let failed = |error| self.failed("read", error);
        let sql = format!(
            "SELECT {}{} FROM {self}{}{}",
            quoted(&self.column),
            if shape.has_id_and_role {
                ", id, role"
            } else {
                ", NULL, NULL"
            },
            self.condition(),
            if shape.has_rowid {
                " ORDER BY _rowid_"
            } else {
                ""
            },
        );
        let mut statement = connection.prepare(&sql).map_err(failed)?;
        let mut rows = statement.query([]).map_err(failed)?;
        let mut nodes = Vec::new();
        while let Some(row) = rows.next().map_err(failed)? {
            let node = node_of_row(row)
                .map_err(|message| self.error(format!("row {}: {message}", nodes.len() + 1)))?;
            nodes.push(node);
        }
        Ok(without_duplicates(nodes))
    }

    fn shape(&self, connection: &Connection) -> Result<Shape> {
        let failed = |error| self.failed("read", error);
        let Some(has_rowid) = self.has_rowid(connection).map_err(failed)? else {
            return Err(self.error("there is no such table".into()));
        };
        let columns = self.columns(connection).map_err(failed)?;
        // SQLite would read an unknown name in double quotes as a string, the same in every row.
        if !columns
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case(&self.column))
        {
            let names: Vec<&str> = columns.iter().map(|(name, _)| name.as_str()).collect();
            return Err(self.error(format!(
                "there is no column {:?}; the table has {}",
                self.column,
                names.join(", ")
            )));
        }
        let is_integer = |wanted: &str| {
            !wanted.eq_ignore_ascii_case(&self.column)
                && columns.iter().any(|(name, declared)| {
                    name.eq_ignore_ascii_case(wanted)
                        && declared.to_ascii_uppercase().contains("INT")
                })
        };
        Ok(Shape {
            has_id_and_role: !self.address_only && is_integer("id") && is_integer("role"),
            has_rowid,
        })
    }

    /// Reports whether replacing all rows loses nothing but a list of nodes.
    fn is_only_a_list(&self, connection: &Connection) -> rusqlite::Result<bool> {
        let columns = self.columns(connection)?;
        let columns: Vec<_> = (columns.iter())
            .map(|(name, declared)| (name.as_str(), declared.as_str()))
            .collect();
        let has_own_shape = match columns[..] {
            [_] => true,
            [_, ("id", "INTEGER"), ("role", "INTEGER")] => !self.address_only,
            _ => false,
        };
        Ok(has_own_shape && self.filter.is_none())
    }

    /// Reports whether the table has rowids. Returns `None` if there is no such table.
    fn has_rowid(&self, connection: &Connection) -> rusqlite::Result<Option<bool>> {
        connection
            .query_row(
                "SELECT type = 'table' AND NOT wr FROM pragma_table_list \
                 WHERE schema = ?1 COLLATE NOCASE AND name = ?2 COLLATE NOCASE",
                [&self.schema, &self.name],
                |row| row.get(0),
            )
            .optional()
    }

    /// Returns the names and declared types of the columns.
    fn columns(&self, connection: &Connection) -> rusqlite::Result<Vec<(String, String)>> {
        connection
            .prepare("SELECT name, type FROM pragma_table_xinfo(?1, ?2)")?
            .query_map([&self.name, &self.schema], |row| {
                Ok((row.get(0)?, row.get(1)?))
            })?
            .collect()
    }

    /// Returns the `WHERE` clause. Its line break ends a comment that the filter may end with.
    fn condition(&self) -> String {
        match &self.filter {
            Some(filter) => format!(" WHERE ({filter}\n)"),
            None => String::new(),
        }
    }

    fn error(&self, message: String) -> Error {
        let message = format!("{}, table {self}: {message}", self.path.display());
        Error::new(ErrorKind::Store, message)
    }

    fn failed(&self, verb: &str, error: rusqlite::Error) -> Error {
        let fix = match error.sqlite_error_code() {
            Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => {
                "; another program holds its lock, try again or raise the busy timeout"
            }
            Some(ErrorCode::NotADatabase) => {
                "; name an SQLite database, or a YAML file by a name that ends in .yaml"
            }
            Some(ErrorCode::CannotOpen) => {
                "; the file or its directory is missing or not accessible"
            }
            _ => "",
        };
        let code = match &error {
            rusqlite::Error::SqlInputError { error, .. } => Some(error.extended_code),
            error => error.sqlite_error().map(|error| error.extended_code),
        };
        let error = self
            .error(format!("cannot {verb}: {error}{fix}"))
            .with_source(error);
        match code {
            Some(code) => error.with_code(code),
            None => error,
        }
    }
}

/// Writes the quoted name, as it is used in SQL.
impl std::fmt::Display for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", quoted(&self.schema), quoted(&self.name))
    }
}

fn quoted(identifier: &str) -> String {
    format!("\"{}\"", identifier.replace('"', "\"\""))
}

/// Reads the address, id and role of a row. The error says what is wrong with the row.
fn node_of_row(row: &Row<'_>) -> std::result::Result<NodeInfo, String> {
    let column = |index| row.get_ref(index).map_err(|error| error.to_string());
    let address = match column(0)? {
        ValueRef::Text(b"") => return Err("the address is empty".into()),
        ValueRef::Text(text) => std::str::from_utf8(text)
            .map_err(|error| format!("the address is not UTF-8: {error}"))?
            .to_owned(),
        value => return Err(wrong_type("address", "a text", value.data_type())),
    };
    let id = match column(1)? {
        ValueRef::Null => 0,
        ValueRef::Integer(id) => id.cast_unsigned(),
        value => return Err(wrong_type("id", "an integer", value.data_type())),
    };
    let role = match column(2)? {
        ValueRef::Null => NodeRole::Voter,
        ValueRef::Integer(number) => u64::try_from(number)
            .ok()
            .and_then(|number| NodeRole::try_from(number).ok())
            .ok_or_else(|| unknown_role(number))?,
        value => return Err(wrong_type("role", "an integer", value.data_type())),
    };
    Ok(NodeInfo { id, address, role })
}

fn wrong_type(column: &str, wanted: &str, found: Type) -> String {
    format!(
        "the {column} has to be {wanted}, and is {}",
        found.to_string().to_ascii_lowercase()
    )
}

#[cfg(test)]
mod tests;
