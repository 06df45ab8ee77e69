//! Rows as an Arrow stream
//!
//! The rows as record batches, through the Arrow C stream interface
//! (<https://arrow.apache.org/docs/format/CStreamInterface.html>). pyarrow, pandas, polars and others import them
//! without copying each cell.

use std::collections::VecDeque;
use std::ffi::{CString, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::{null, null_mut};

use arrow_data::ffi::FFI_ArrowArray as ArrowArray;
pub(super) use arrow_schema::ffi::FFI_ArrowSchema as ArrowSchema;
use arrow_schema::{DataType, Field};

use crate::error::{Error, ErrorKind, Result};
use crate::ffi::arrow::columns::{Builder, Kind, record_batch};
use crate::ffi::boundary::{borrow, boundary, give};
use crate::ffi::error::quorate_error;
use crate::ffi::rows::quorate_rows;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::quorate_type;
use crate::ffi::view::slice;
use crate::thread::Uncancellable;
use crate::value::Value;
use crate::value::row::{Columns, Row};

mod columns;

/// The greatest number of rows in a batch, unless the caller sets it.
const BATCH_ROWS: usize = 4096;

/// The structure of the C stream interface. Without a release function, the default is a released stream.
///
/// The stream of the crate `arrow-array` cannot fail in `get_schema`, where ours reads the first batch.
#[derive(Default)]
#[repr(C)]
pub struct ArrowArrayStream {
    get_schema: Option<unsafe extern "C" fn(*mut ArrowArrayStream, *mut ArrowSchema) -> c_int>,
    get_next: Option<unsafe extern "C" fn(*mut ArrowArrayStream, *mut ArrowArray) -> c_int>,
    get_last_error: Option<unsafe extern "C" fn(*mut ArrowArrayStream) -> *const c_char>,
    release: Option<unsafe extern "C" fn(*mut ArrowArrayStream)>,
    private_data: *mut c_void,
}

impl ArrowArrayStream {
    /// # Safety
    ///
    /// `stream` is one that the consumer may release, or that has been released.
    pub(super) unsafe fn release(stream: *mut Self) {
        // SAFETY: guaranteed by the caller.
        unsafe {
            if let Some(release) = (*stream).release {
                release(stream);
            }
        }
    }

    /// Returns the rows of the stream; `None` if it is NULL or has been released.
    ///
    /// # Safety
    ///
    /// `stream` is NULL, has been released, or was made by [`quorate_rows_export_arrow`], and only the caller uses it.
    unsafe fn state<'a>(stream: *mut Self) -> Option<&'a mut Stream> {
        // SAFETY: guaranteed by the caller.
        unsafe { stream.as_ref()?.private_data.cast::<Stream>().as_mut() }
    }

    /// Returns the schema of the columns. The rows can still be read afterwards.
    ///
    /// # Safety
    ///
    /// As for [`state`](Self::state).
    pub(super) unsafe fn schema(stream: *mut Self) -> FfiResult<ArrowSchema> {
        if stream.is_null() {
            return Err(Failure::null("stream"));
        }
        // SAFETY: guaranteed by the caller.
        let state = unsafe { Self::state(stream) };
        let state = state.ok_or_else(|| Failure::misuse("the stream was released"))?;
        state.schema()
    }
}

/// Moves the remaining rows into `out_stream`, a struct that the caller provides, and whose `release` the caller must
/// call. Afterwards `rows` can only be freed, which may happen at once. Like the rows, the stream is used by one thread
/// at a time.
///
/// A batch has up to `batch_rows` rows; 0 means 4096. `types` has a `quorate_type` for each column, which the
/// column is read as; for `QUORATE_TYPE_NULL` the library chooses the type. `types` may be NULL if `types_len` is
/// 0, and the library then chooses all types.
///
/// The library chooses by the values of the first batch:
///
/// - If all values of a column have the same type, the column has that type.
/// - Int64 and double together become double, if that loses nothing.
/// - Blob and text together become blob.
/// - Any other mixture becomes text.
/// - A column without values has the type that the server announces (`quorate_rows_column_type`), or text if that
///   is not known.
///
/// The Arrow types are bool, int64, float64, large_utf8 (for text, decimal and json), large_binary, timestamp in
/// microseconds UTC (rounded down), date32, and fixed_size_binary(16) for uuid. If the server says more about a
/// column (`quorate_rows_column_detail`), timestamps without a time zone have none in Arrow, times of day are
/// time64 in microseconds, and decimal numbers of up to 38 digits are decimal128. Their number of digits after
/// the decimal point is the one that the server announces, or else the greatest in the first batch. If the first
/// batch has a NaN or 24:00:00, these columns are text.
///
/// Any value except a blob can be converted to text. A value that the type of its column cannot hold, perhaps in
/// a later batch, is an error that names its row and column; declare the type in this case. The rows before the
/// value are returned before the error, and the rows after it can be read after the error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_rows_export_arrow(
    rows: *const quorate_rows,
    batch_rows: usize,
    types: *const i32,
    types_len: usize,
    out_stream: *mut ArrowArrayStream,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        if out_stream.is_null() {
            return Err(Failure::null("out_stream"));
        }
        out_stream.write(ArrowArrayStream::default());
        let rows = borrow(rows, "rows")?;
        let declared = declared(slice(types, types_len, "types")?, rows.columns())?;
        let stream = Stream {
            rows: rows.take()?,
            batch_rows: if batch_rows == 0 {
                BATCH_ROWS
            } else {
                batch_rows
            },
            declared,
            kinds: None,
            before: VecDeque::new(),
            first: None,
            error_after: None,
            last_error: CString::default(),
        };
        out_stream.write(ArrowArrayStream {
            get_schema: Some(get_schema),
            get_next: Some(get_next),
            get_last_error: Some(get_last_error),
            release: Some(release_stream),
            private_data: give(stream).cast(),
        });
        Ok(())
    })
}

/// Returns the types that the caller declares; `None` for a column whose type depends on its values.
fn declared(types: &[i32], columns: &Columns) -> FfiResult<Vec<Option<Kind>>> {
    let width = columns.len();
    if types.is_empty() {
        return Ok(vec![None; width]);
    }
    if types.len() != width {
        return Err(Failure::misuse(format!(
            "the rows have {width} columns, and {} types are given",
            types.len()
        )));
    }
    types
        .iter()
        .enumerate()
        .map(|(index, number)| match quorate_type::of_result(*number) {
            Some(quorate_type::Text | quorate_type::Json) => Ok(Some(Kind::Text)),
            Some(kind) => Ok(Kind::of_type(kind).map(|kind| kind.in_column(columns, index))),
            None => Err(Failure::misuse(format!("{number} is not a quorate_type"))),
        })
        .collect()
}

struct Stream {
    rows: quorate_rows,
    batch_rows: usize,
    declared: Vec<Option<Kind>>,
    /// The types of the columns, known after the first batch was read.
    kinds: Option<Vec<Kind>>,
    /// The errors of rows before the first batch, until each is returned.
    before: VecDeque<Error>,
    /// The first batch, which was read to choose the types, until it is requested.
    first: Option<ArrowArray>,
    /// The error of the row after the last batch, until it is returned.
    error_after: Option<Error>,
    last_error: CString,
}

impl Stream {
    /// Returns the schema: a structure with a child for each column of the rows.
    fn schema(&mut self) -> FfiResult<ArrowSchema> {
        let kinds = self.kinds()?;
        let names = self.rows.columns().names();
        let column = |(kind, name): (&Kind, &str)| {
            Field::new(name.replace('\0', "\u{fffd}"), kind.data_type(), true)
        };
        let columns = kinds.iter().zip(names).map(column).collect();
        ArrowSchema::try_from(Field::new("", DataType::Struct(columns), true))
            .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()).into())
    }

    /// Returns the types of the columns. Reads the first batch if it is needed to choose them.
    fn kinds(&mut self) -> FfiResult<Vec<Kind>> {
        if let Some(kinds) = &self.kinds {
            return Ok(kinds.clone());
        }
        let kinds = match self.declared.iter().copied().collect() {
            Some(kinds) => kinds,
            None => self.read_first_batch()?,
        };
        self.kinds = Some(kinds.clone());
        Ok(kinds)
    }

    /// Reads the first batch as values, and returns the types that they give to the columns.
    fn read_first_batch(&mut self) -> FfiResult<Vec<Kind>> {
        let mut values: Vec<Vec<Value>> = self.declared.iter().map(|_| Vec::new()).collect();
        let rows = loop {
            let rows = self.read(|row| {
                for (column, values) in values.iter_mut().enumerate() {
                    values.push(row.get(column)?);
                }
                Ok(())
            })?;
            match self.error_after.take() {
                // No row was read before the error, so the rows after it decide the types.
                Some(error) if rows == 0 => self.before.push_back(error),
                error => {
                    self.error_after = error;
                    break rows;
                }
            }
            values.iter_mut().for_each(Vec::clear);
        };
        values.iter_mut().for_each(|column| column.truncate(rows));
        let columns = self.rows.columns();
        let mut builders = Vec::with_capacity(values.len());
        for (column, (declared, values)) in self.declared.iter().zip(&values).enumerate() {
            let known = || Kind::of_type(quorate_type::of_column(columns.value_type(column)));
            let chosen = || {
                let plain = Kind::of_values(values).or_else(known).unwrap_or(Kind::Text);
                let kind = match plain.in_column(columns, column) {
                    Kind::Text => Kind::of_decimals(values).unwrap_or(Kind::Text),
                    kind => kind,
                };
                let holds_all = values.iter().all(|value| kind.holds(value.as_ref()));
                if holds_all { kind } else { plain }
            };
            let kind = declared.unwrap_or_else(chosen);
            let mut builder = Builder::new(kind);
            for (index, value) in values.iter().enumerate() {
                builder.append(value.as_ref()).map_err(|error| {
                    let error = error.with_run_outcome(self.rows.outcome());
                    in_column(error, column, columns).context(format_args!("row {}", index + 1))
                })?;
            }
            builders.push(builder);
        }
        let kinds = builders.iter().map(Builder::kind).collect();
        self.first = (rows > 0).then(|| ArrowArray::new(&record_batch(builders, rows)));
        Ok(kinds)
    }

    /// Returns the next batch, or `None` after the last.
    fn batch(&mut self) -> FfiResult<Option<ArrowArray>> {
        let kinds = self.kinds()?;
        if let Some(error) = self.before.pop_front() {
            return Err(error.into());
        }
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        if let Some(error) = self.error_after.take() {
            return Err(error.into());
        }
        let mut builders: Vec<_> = kinds.into_iter().map(Builder::new).collect();
        let rows = self.read(|row| {
            for (column, builder) in builders.iter_mut().enumerate() {
                let appended = builder.append(row.value(column)?);
                appended.map_err(|error| in_column(error, column, row.columns()))?;
            }
            Ok(())
        })?;
        if rows == 0 {
            return self
                .error_after
                .take()
                .map_or(Ok(None), |error| Err(error.into()));
        }
        Ok(Some(ArrowArray::new(&record_batch(builders, rows))))
    }

    /// Passes up to the rows of a batch to `put`, and returns their number. If `put` fails, the row is skipped, and
    /// the error is stored in `error_after`.
    fn read(&mut self, mut put: impl FnMut(&Row<'_>) -> Result<()>) -> FfiResult<usize> {
        let mut inside = self.rows.enter()?;
        let put = |row: &Row<'_>, _| put(row).map(|()| true);
        let (rows, failure) = inside.read_rows_before_error(self.batch_rows, put)?;
        if failure.is_some() {
            inside.skip_refused();
        }
        self.error_after = failure;
        Ok(rows)
    }
}

fn in_column(error: Error, column: usize, columns: &Columns) -> Error {
    let name = columns.name(column).unwrap_or("?");
    error.context(format_args!("column {column} ({name:?})"))
}

/// Runs `body` on the stream. If it fails, stores the text of the error and returns an errno.
///
/// # Safety
///
/// `stream` was made by [`quorate_rows_export_arrow`] and has not been released.
unsafe fn guarded(
    stream: *mut ArrowArrayStream,
    body: impl FnOnce(&mut Stream) -> FfiResult<()>,
) -> c_int {
    // SAFETY: guaranteed by the caller.
    let Some(state) = (unsafe { ArrowArrayStream::state(stream) }) else {
        return libc::EINVAL;
    };
    let _whole = Uncancellable::enter();
    let failure = match catch_unwind(AssertUnwindSafe(|| body(state))) {
        Ok(Ok(())) => return 0,
        Ok(Err(failure)) => failure,
        Err(_) => Error::new(ErrorKind::Internal, "the library panicked").into(),
    };
    let error = failure.into_error();
    let text = error.to_string();
    state.last_error = CString::new(text.replace('\0', "\u{fffd}")).unwrap_or_default();
    errno(error.kind())
}

fn errno(kind: ErrorKind) -> c_int {
    match kind {
        ErrorKind::Conversion | ErrorKind::Misuse => libc::EINVAL,
        ErrorKind::Timeout => libc::ETIMEDOUT,
        ErrorKind::Cancelled => libc::ECANCELED,
        _ => libc::EIO,
    }
}

unsafe extern "C" fn get_schema(stream: *mut ArrowArrayStream, out: *mut ArrowSchema) -> c_int {
    let body = |state: &mut Stream| {
        let schema = state.schema()?;
        // SAFETY: the consumer provides room for the schema.
        unsafe { out.write(schema) };
        Ok(())
    };
    // SAFETY: the consumer calls this function with its stream.
    unsafe { guarded(stream, body) }
}

unsafe extern "C" fn get_next(stream: *mut ArrowArrayStream, out: *mut ArrowArray) -> c_int {
    let body = |state: &mut Stream| {
        // An array without a release function ends the stream.
        let batch = state.batch()?.unwrap_or_else(ArrowArray::empty);
        // SAFETY: the consumer provides room for the array.
        unsafe { out.write(batch) };
        Ok(())
    };
    // SAFETY: the consumer calls this function with its stream.
    unsafe { guarded(stream, body) }
}

unsafe extern "C" fn get_last_error(stream: *mut ArrowArrayStream) -> *const c_char {
    // SAFETY: the consumer calls this function with its stream.
    match unsafe { ArrowArrayStream::state(stream) } {
        Some(state) if !state.last_error.is_empty() => state.last_error.as_ptr(),
        _ => null(),
    }
}

unsafe extern "C" fn release_stream(stream: *mut ArrowArrayStream) {
    // SAFETY: the consumer calls this function once, with its stream.
    unsafe {
        let Some(stream) = stream.as_mut() else {
            return;
        };
        stream.release = None;
        let state = std::mem::replace(&mut stream.private_data, null_mut()).cast::<Stream>();
        super::boundary::free(state);
    }
}
