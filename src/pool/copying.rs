//! The traits of a session that has COPY from and to the program, as PostgreSQL's has.

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::sql::CopyDirection;
use crate::value::ValueRef;

/// After [`start_copy`](Copying::start_copy), the session takes no other call until the COPY has ended. Every error ends it.
pub(crate) trait Copying {
    fn start_copy(&mut self, request: &CopyRequest<'_>, call: &Call<'_>) -> Result<CopyStart>;

    /// Sends data. Nothing is applied before [`finish_copy`](Copying::finish_copy).
    fn send_copy(&mut self, data: &[u8], call: &Call<'_>) -> Result<()>;

    /// Ends the data that is sent, and returns the number of rows.
    fn finish_copy(&mut self, call: &Call<'_>) -> Result<u64>;

    /// Appends whole rows to `out`, which is empty: at least one, unless the COPY ends. Returns the number of all rows
    /// once it has ended.
    fn receive_copy(&mut self, out: &mut Vec<u8>, call: &Call<'_>) -> Result<Option<u64>>;

    /// Ends the COPY early. Fails only if the session is broken.
    fn abort_copy(&mut self, call: &Call<'_>) -> Result<()>;
}

pub(crate) struct CopyRequest<'a> {
    pub(crate) sql: &'a str,
    /// The only direction that the caller can handle.
    pub(crate) direction: Option<CopyDirection>,
    /// Whether the statement ends where its options would begin, and the session adds the fastest format for rows.
    pub(crate) chooses_format: bool,
}

/// A COPY that the server has begun.
pub(crate) struct CopyStart {
    pub(crate) is_binary: bool,
    pub(crate) columns: usize,
    /// `Some` if the program writes.
    pub(crate) encoder: Option<Box<dyn RowEncoder>>,
}

/// Writes the data of a COPY in its format. No I/O.
pub(crate) trait RowEncoder: Send {
    /// Appends a row. After an error a part of it may have been appended.
    fn row(&mut self, values: &[ValueRef<'_>], out: &mut Vec<u8>) -> Result<()>;

    /// Records that the program writes data which is in the format already.
    fn formatted(&mut self) -> Result<()>;

    /// Appends what follows the last row.
    fn end(&mut self, out: &mut Vec<u8>);

    /// Returns the OID of a column's type, if it is known.
    fn column_type(&self, index: usize) -> Option<u32>;
}

/// Returns the error of COPY on a database that has none.
pub(crate) fn no_copy(database: &str) -> Error {
    let text = format!(
        "{database} has no COPY: insert rows with a batch, and read them with SELECT; the shell has .import and .export"
    );
    Error::new(ErrorKind::Unsupported, text)
}

/// Returns the error of a call that belongs to a COPY, while none runs in that direction.
pub(crate) fn not_copying() -> Error {
    Error::new(
        ErrorKind::Misuse,
        "no COPY in this direction is in progress on the connection: it was not begun, or has ended",
    )
}
