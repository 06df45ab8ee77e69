//! Gives the functions to the connections of nodes, through the C interface of the SQLite that libdqlite uses.
//!
//! libdqlite shows nobody its connections, but SQLite calls an "automatic extension" for each one that is opened. The program
//! may use the same SQLite, so the extension leaves a connection alone unless its file system is that of a node.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int, c_uchar, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::{io, ptr, slice};

use crate::embedded::node::engine::sqlite::function;
use crate::embedded::node::engine::vfs::Vfs;
use crate::embedded::node::functions::aggregates::Aggregate;
use crate::embedded::node::functions::statement::{CLAIM, MUST_STOP};
use crate::embedded::node::functions::table::{AGGREGATORS, Aggregator, Kind, SCALARS, Scalar};
use crate::embedded::node::functions::value::{Answer, Value, fixed};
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

/// How libdqlite and libcowsql begin the name of a node's file system (`src/config.c`).
const OF_A_NODE: [&[u8]; 2] = [b"dqlite-", b"cowsql-"];

type Pointer = *mut c_void;
type Step = unsafe extern "C" fn(Pointer, c_int, *mut Pointer);
type Finish = unsafe extern "C" fn(Pointer);
type Extension = unsafe extern "C" fn(Pointer, Pointer, Pointer) -> c_int;
/// What an aggregate keeps in the memory that SQLite gives it, which is zeroed at first.
type State = Option<Box<Box<dyn Aggregate>>>;

/// Declares the table of the functions `sqlite3_NAME`.
macro_rules! interface {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        struct Sqlite {
            $($name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
        }

        impl Sqlite {
            fn look_up(library: &'static libloading::Library) -> io::Result<Sqlite> {
                // SAFETY: the types are those of `sqlite3.h`; the library is never unloaded.
                unsafe {
                    Ok(Sqlite {
                        $($name: function(library, concat!("sqlite3_", stringify!($name)))?,)*
                    })
                }
            }
        }
    };
}

interface! {
    auto_extension(Extension) -> c_int;
    file_control(Pointer, *const c_char, c_int, Pointer) -> c_int;
    create_function(Pointer, *const c_char, c_int, c_int, Pointer, Option<Step>, Option<Step>, Option<Finish>) -> c_int;
    user_data(Pointer) -> Pointer;
    aggregate_context(Pointer, c_int) -> Pointer;
    context_db_handle(Pointer) -> Pointer;
    value_type(Pointer) -> c_int;
    value_int64(Pointer) -> i64;
    value_double(Pointer) -> f64;
    value_text(Pointer) -> *const u8;
    value_blob(Pointer) -> *const u8;
    value_bytes(Pointer) -> c_int;
    result_null(Pointer);
    result_int64(Pointer, i64);
    result_double(Pointer, f64);
    result_text64(Pointer, *const u8, u64, isize, c_uchar);
    result_blob64(Pointer, *const u8, u64, isize);
    result_error(Pointer, *const u8, c_int);
    prepare_v2(Pointer, *const c_char, c_int, *mut Pointer, Pointer) -> c_int;
    errmsg(Pointer) -> *const c_char;
    column_count(Pointer) -> c_int;
    column_decltype(Pointer, c_int) -> *const c_char;
    finalize(Pointer) -> c_int;
}

static SQLITE: OnceLock<Sqlite> = OnceLock::new();

/// Makes the nodes of `library` have the functions.
///
/// # Errors
///
/// Returns why they will not.
pub(crate) fn add_to_nodes(library: &'static libloading::Library) -> Result<(), String> {
    let found = Sqlite::look_up(library).map_err(|error| error.to_string())?;
    // SAFETY: this is its type, and the library is never unloaded.
    if let Ok(ask) = unsafe { function(library, "quorate_engine_must_stop") } {
        MUST_STOP.get_or_init(|| ask);
    }
    // SAFETY: as above.
    if let Ok(ask) = unsafe { function(library, "quorate_engine_claim") } {
        CLAIM.get_or_init(|| ask);
    }
    // SAFETY: the extension has the signature that SQLite calls, and this library is never unloaded (`build.rs`).
    match unsafe { (SQLITE.get_or_init(|| found).auto_extension)(on_open) } {
        OK => Ok(()),
        code => Err(format!(
            "sqlite3_auto_extension has failed with code {code}"
        )),
    }
}

unsafe extern "C" fn on_open(db: Pointer, _message: Pointer, _routines: Pointer) -> c_int {
    let Some(sqlite) = SQLITE.get() else {
        return OK;
    };
    let mut vfs = ptr::null::<Vfs>();
    // SAFETY: SQLite passes an open connection. The request writes one pointer, to a file system that outlives it.
    let is_of_node = unsafe {
        (sqlite.file_control)(db, ptr::null(), VFS_POINTER, (&raw mut vfs).cast()) == OK
            && (vfs.as_ref())
                .map(|vfs| CStr::from_ptr(vfs.name).to_bytes())
                .is_some_and(|name| OF_A_NODE.iter().any(|start| name.starts_with(start)))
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
                (sqlite.create_function)(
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
    let Some(sqlite) = SQLITE.get() else { return };
    // SAFETY: SQLite passes its context and the arguments, and `on_open` has made a `Scalar` the data.
    unsafe {
        let function = &*(sqlite.user_data)(context).cast::<Scalar>();
        sqlite.answer(context, function.name, || {
            function.call(&sqlite.arguments(count, values)?).map(Some)
        });
    }
}

unsafe extern "C" fn step(context: Pointer, count: c_int, values: *mut Pointer) {
    let Some(sqlite) = SQLITE.get() else { return };
    // SAFETY: as in `call`, with an `Aggregator`. SQLite's memory is aligned to 8 bytes, and belongs to this group alone.
    unsafe {
        let function = &*(sqlite.user_data)(context).cast::<Aggregator>();
        let state = (sqlite.aggregate_context)(context, size_of::<State>() as c_int)
            .cast::<State>()
            .as_mut();
        sqlite.answer(context, function.name, || {
            let aggregate = state
                .ok_or("there is no memory")?
                .get_or_insert_with(|| Box::new((function.begin)()));
            let arguments = sqlite.arguments(count, values)?;
            let [value] = fixed(&arguments)?;
            aggregate.add(value).map(|()| None)
        });
    }
}

/// SQLite calls this once for each group, also if the statement fails or is reset.
unsafe extern "C" fn finish(context: Pointer) {
    let Some(sqlite) = SQLITE.get() else { return };
    // SAFETY: as in `step`. There is no memory if there was no row.
    unsafe {
        let function = &*(sqlite.user_data)(context).cast::<Aggregator>();
        let state = (sqlite.aggregate_context)(context, 0)
            .cast::<State>()
            .as_mut()
            .and_then(Option::take);
        sqlite.answer(context, function.name, || {
            state.map(|aggregate| aggregate.finish()).transpose()
        });
    }
}

/// Returns the declared type of each column of a query as a JSON array. dqlite's protocol does not have them.
unsafe extern "C" fn declared_types(context: Pointer, count: c_int, values: *mut Pointer) {
    let Some(sqlite) = SQLITE.get() else { return };
    // SAFETY: SQLite passes its context and the arguments, and lets a function prepare statements on its connection.
    unsafe {
        sqlite.answer(context, c"declared_types", || {
            let arguments = sqlite.arguments(count, values)?;
            let [query] = fixed(&arguments)?;
            let types =
                sqlite.declared_types((sqlite.context_db_handle)(context), query.text()?)?;
            Ok(Some(serde_json::Value::from(types).to_string().into()))
        });
    }
}

impl Sqlite {
    /// # Safety
    ///
    /// These must be the arguments of a function that runs, and the result must not outlive it.
    unsafe fn arguments<'a>(&self, count: c_int, values: *mut Pointer) -> Answer<Vec<Value<'a>>> {
        let indexes = 0..usize::try_from(count).unwrap_or(0);
        // SAFETY: guaranteed by the caller.
        indexes
            .map(|index| unsafe { self.value(*values.add(index)) })
            .collect()
    }

    /// # Safety
    ///
    /// As for [`arguments`](Self::arguments).
    unsafe fn value<'a>(&self, value: Pointer) -> Answer<Value<'a>> {
        // SAFETY: guaranteed by the caller. The length is asked for after the pointer, as SQLite demands.
        unsafe {
            let bytes = |start: *const u8| match usize::try_from((self.value_bytes)(value)) {
                Ok(0) | Err(_) => Ok(&[][..]),
                Ok(_) if start.is_null() => Err("there is no memory"),
                Ok(length) => Ok(slice::from_raw_parts(start, length)),
            };
            Ok(match (self.value_type)(value) {
                INTEGER => Value::Integer((self.value_int64)(value)),
                FLOAT => Value::Real((self.value_double)(value)),
                TEXT => {
                    let text = str::from_utf8(bytes((self.value_text)(value))?);
                    Value::Text(text.map_err(|_| "a TEXT value is not UTF-8")?.into())
                }
                BLOB => Value::Blob(bytes((self.value_blob)(value))?.into()),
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
        &self,
        context: Pointer,
        name: &CStr,
        body: impl FnOnce() -> Answer<Option<Value<'static>>>,
    ) {
        let answer = catch_unwind(AssertUnwindSafe(body));
        // SAFETY: guaranteed by the caller. SQLite copies the bytes.
        unsafe {
            match answer.unwrap_or_else(|_| {
                Err("the function has panicked, which is a bug in quorate".into())
            }) {
                Ok(None) => {}
                Ok(Some(Value::Null)) => (self.result_null)(context),
                Ok(Some(Value::Integer(number))) => (self.result_int64)(context, number),
                Ok(Some(Value::Real(number))) => (self.result_double)(context, number),
                Ok(Some(Value::Text(text))) => {
                    (self.result_text64)(context, text.as_ptr(), text.len() as u64, TRANSIENT, UTF8)
                }
                Ok(Some(Value::Blob(bytes))) => {
                    (self.result_blob64)(context, bytes.as_ptr(), bytes.len() as u64, TRANSIENT)
                }
                Err(reason) => {
                    let message = format!("{}(): {reason:.500}", name.to_string_lossy());
                    (self.result_error)(context, message.as_ptr(), message.len() as c_int);
                }
            }
        }
    }

    /// # Safety
    ///
    /// `db` must be a connection that this thread may use.
    unsafe fn declared_types(&self, db: Pointer, query: &str) -> Answer<Vec<Option<String>>> {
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
            if (self.prepare_v2)(db, query.as_ptr(), -1, &raw mut statement, ptr::null_mut()) != OK
            {
                return Err(copied((self.errmsg)(db)).unwrap_or_default());
            }
            let columns = 0..(self.column_count)(statement);
            let types = columns
                .map(|column| copied((self.column_decltype)(statement, column)))
                .collect();
            (self.finalize)(statement);
            Ok(types)
        }
    }
}
