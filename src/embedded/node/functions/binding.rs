//! Gives the functions to the connections of nodes, through the C interface of the engine's SQLite.
//!
//! dqlite shows nobody its connections, but SQLite calls an "automatic extension" for each one that is opened. Local reads use the
//! same SQLite, so the extension leaves a connection alone unless its file system is that of a node.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_uchar, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{ptr, slice};

use crate::embedded::node::engine::calls::{self, Finish, Pointer, Step};
use crate::embedded::node::functions::aggregates::Aggregate;
use crate::embedded::node::functions::table::{AGGREGATORS, Aggregator, Kind, SCALARS, Scalar};
use crate::embedded::node::functions::value::{Answer, Value, fixed};
use crate::error::{Error, ErrorKind, Result};
use crate::sql::{self, Dialect};

// The numbers of `sqlite3.h`.
const OK: c_int = 0;
const INTEGER: c_int = 1;
const FLOAT: c_int = 2;
const TEXT: c_int = 3;
const BLOB: c_int = 4;
const UTF8: c_uchar = 1;
const DETERMINISTIC: c_int = 0x800;
const DIRECT_ONLY: c_int = 0x8_0000;
const INNOCUOUS: c_int = 0x20_0000;
const VFS_POINTER: c_int = 27;
/// In place of a destructor: SQLite copies the bytes.
const TRANSIENT: isize = -1;

/// How dqlite begins the name of a node's file system (`src/config.c`).
const OF_A_NODE: &[u8] = b"dqlite-";

/// The head of `sqlite3_vfs` (`sqlite3.h`), whose layout is part of SQLite's ABI.
#[repr(C)]
struct Vfs {
    version: c_int,
    file_size: c_int,
    path_limit: c_int,
    next: *mut Vfs,
    name: *const c_char,
}

/// What an aggregate keeps in the memory that SQLite gives it, which is zeroed at first.
type State = Option<Box<Box<dyn Aggregate>>>;

/// Makes the nodes of this process have the functions. SQLite ignores a second call.
pub(crate) fn add_to_nodes() -> Result<()> {
    // SAFETY: the extension has the signature that SQLite calls.
    match unsafe { calls::sqlite3_auto_extension(on_open) } {
        OK => Ok(()),
        code => {
            let message =
                format!("cannot create the node: SQLite does not start, with code {code}");
            Err(Error::new(ErrorKind::Node, message).with_code(code))
        }
    }
}

unsafe extern "C" fn on_open(db: Pointer, _message: Pointer, _routines: Pointer) -> c_int {
    let mut vfs = ptr::null::<Vfs>();
    // SAFETY: SQLite passes an open connection. The request writes one pointer, to a file system that outlives it.
    let is_of_node = unsafe {
        calls::sqlite3_file_control(db, ptr::null(), VFS_POINTER, (&raw mut vfs).cast()) == OK
            && (vfs.as_ref())
                .map(|vfs| CStr::from_ptr(vfs.name).to_bytes())
                .is_some_and(|name| name.starts_with(OF_A_NODE))
    };
    if !is_of_node {
        return OK;
    }
    let mut code = OK;
    let mut create = |name: &CStr, count: u8, flags, data: *const c_void, (call, step, finish)| {
        let (name, flags) = (name.as_ptr(), flags | c_int::from(UTF8));
        if code == OK {
            // SAFETY: each callback gets the entry of a static table that it expects as its data, and only reads it.
            code = unsafe {
                calls::sqlite3_create_function(
                    db,
                    name,
                    count.into(),
                    flags,
                    data.cast_mut(),
                    call,
                    step,
                    finish,
                )
            };
        }
    };
    for one in &SCALARS {
        let flags = if one.kind == Kind::Random {
            INNOCUOUS
        } else {
            INNOCUOUS | DETERMINISTIC
        };
        create(
            one.name,
            one.arguments,
            flags,
            ptr::from_ref(one).cast(),
            (Some(call as Step), None, None),
        );
    }
    for one in &AGGREGATORS {
        create(
            one.name,
            1,
            INNOCUOUS,
            ptr::from_ref(one).cast(),
            (None, Some(step as Step), Some(finish as Finish)),
        );
    }
    create(
        c"declared_types",
        1,
        DIRECT_ONLY,
        ptr::null(),
        (Some(declared_types as Step), None, None),
    );
    code
}

unsafe extern "C" fn call(context: Pointer, count: c_int, values: *mut Pointer) {
    // SAFETY: SQLite passes its context and the arguments, and `on_open` has made a `Scalar` the data.
    unsafe {
        let function = &*calls::sqlite3_user_data(context).cast::<Scalar>();
        answer(context, function.name, || {
            function.call(&read_arguments(count, values)?).map(Some)
        });
    }
}

unsafe extern "C" fn step(context: Pointer, count: c_int, values: *mut Pointer) {
    // SAFETY: as in `call`, with an `Aggregator`. SQLite's memory is aligned to 8 bytes, and belongs to this group alone.
    unsafe {
        let function = &*calls::sqlite3_user_data(context).cast::<Aggregator>();
        let state = calls::sqlite3_aggregate_context(context, size_of::<State>() as c_int)
            .cast::<State>()
            .as_mut();
        answer(context, function.name, || {
            let aggregate = state
                .ok_or("there is no memory")?
                .get_or_insert_with(|| Box::new((function.begin)()));
            let arguments = read_arguments(count, values)?;
            let [value] = fixed(&arguments)?;
            aggregate.add(value).map(|()| None)
        });
    }
}

/// SQLite calls this once for each group, also if the statement fails or is reset.
unsafe extern "C" fn finish(context: Pointer) {
    // SAFETY: as in `step`. There is no memory if there was no row.
    unsafe {
        let function = &*calls::sqlite3_user_data(context).cast::<Aggregator>();
        let state = calls::sqlite3_aggregate_context(context, 0)
            .cast::<State>()
            .as_mut()
            .and_then(Option::take);
        answer(context, function.name, || {
            state.map(|aggregate| aggregate.finish()).transpose()
        });
    }
}

/// Returns the declared type of each column of a query as a JSON array. dqlite's protocol does not have them.
unsafe extern "C" fn declared_types(context: Pointer, count: c_int, values: *mut Pointer) {
    // SAFETY: SQLite passes its context and the arguments, and lets a function prepare statements on its connection.
    unsafe {
        answer(context, c"declared_types", || {
            let arguments = read_arguments(count, values)?;
            let [query] = fixed(&arguments)?;
            let types = types_of(calls::sqlite3_context_db_handle(context), query.text()?)?;
            Ok(Some(serde_json::Value::from(types).to_string().into()))
        });
    }
}

/// # Safety
///
/// These must be the arguments of a function that runs, and the result must not outlive it.
unsafe fn read_arguments<'a>(count: c_int, values: *mut Pointer) -> Answer<Vec<Value<'a>>> {
    let indexes = 0..usize::try_from(count).unwrap_or(0);
    // SAFETY: guaranteed by the caller.
    indexes
        .map(|index| unsafe { read_value(*values.add(index)) })
        .collect()
}

/// # Safety
///
/// As for [`read_arguments`].
unsafe fn read_value<'a>(value: Pointer) -> Answer<Value<'a>> {
    // SAFETY: guaranteed by the caller. The length is asked for after the pointer, as SQLite demands.
    unsafe {
        let bytes = |start: *const u8| match usize::try_from(calls::sqlite3_value_bytes(value)) {
            Ok(0) | Err(_) => Ok(&[][..]),
            Ok(_) if start.is_null() => Err("there is no memory"),
            Ok(length) => Ok(slice::from_raw_parts(start, length)),
        };
        Ok(match calls::sqlite3_value_type(value) {
            INTEGER => Value::Integer(calls::sqlite3_value_int64(value)),
            FLOAT => Value::Real(calls::sqlite3_value_double(value)),
            TEXT => {
                let text = str::from_utf8(bytes(calls::sqlite3_value_text(value))?);
                Value::Text(text.map_err(|_| "a TEXT value is not UTF-8")?.into())
            }
            BLOB => Value::Blob(bytes(calls::sqlite3_value_blob(value))?.into()),
            _ => Value::Null,
        })
    }
}

/// Gives SQLite the result of `body`, if it has one, or its error. No panic leaves it.
///
/// # Safety
///
/// `context` must be that of a function that runs.
unsafe fn answer(
    context: Pointer,
    name: &CStr,
    body: impl FnOnce() -> Answer<Option<Value<'static>>>,
) {
    let answer = catch_unwind(AssertUnwindSafe(body));
    // SAFETY: guaranteed by the caller. SQLite copies the bytes.
    unsafe {
        match answer
            .unwrap_or_else(|_| Err("the function has panicked, which is a bug in quorate".into()))
        {
            Ok(None) => {}
            Ok(Some(Value::Null)) => calls::sqlite3_result_null(context),
            Ok(Some(Value::Integer(number))) => calls::sqlite3_result_int64(context, number),
            Ok(Some(Value::Real(number))) => calls::sqlite3_result_double(context, number),
            Ok(Some(Value::Text(text))) => calls::sqlite3_result_text64(
                context,
                text.as_ptr(),
                text.len() as u64,
                TRANSIENT,
                UTF8,
            ),
            Ok(Some(Value::Blob(bytes))) => {
                calls::sqlite3_result_blob64(context, bytes.as_ptr(), bytes.len() as u64, TRANSIENT)
            }
            Err(reason) => {
                let message = format!("{}(): {reason:.500}", name.to_string_lossy());
                calls::sqlite3_result_error(context, message.as_ptr(), message.len() as c_int);
            }
        }
    }
}

/// # Safety
///
/// `db` must be a connection that this thread may use.
unsafe fn types_of(db: Pointer, query: &str) -> Answer<Vec<Option<String>>> {
    // Some pragmas take effect when they are prepared.
    if sql::command(query, Dialect::Sqlite) != "SELECT" {
        return Err("expected a SELECT".into());
    }
    let query = CString::new(query).map_err(|_| "the query contains a NUL")?;
    let mut statement = ptr::null_mut();
    // SAFETY: guaranteed by the caller. Each text of SQLite is copied at once, and the statement is freed.
    unsafe {
        let copied = |text: *const c_char| {
            (!text.is_null()).then(|| CStr::from_ptr(text).to_string_lossy().into_owned())
        };
        if calls::sqlite3_prepare_v2(db, query.as_ptr(), -1, &raw mut statement, ptr::null_mut())
            != OK
        {
            return Err(copied(calls::sqlite3_errmsg(db)).unwrap_or_default());
        }
        let columns = 0..calls::sqlite3_column_count(statement);
        let types = columns
            .map(|column| copied(calls::sqlite3_column_decltype(statement, column)))
            .collect();
        calls::sqlite3_finalize(statement);
        Ok(types)
    }
}
