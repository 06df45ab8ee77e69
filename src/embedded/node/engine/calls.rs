//! The functions of the engine that Rust calls.
//!
//! The linker knows each as `quorate_engine_NAME`, and no other symbol of the engine, so a program can have its own SQLite, dqlite
//! and libuv. `engine/exports` lists those of dqlite and SQLite, which `engine/link.sh` renames.
#![allow(unsafe_code)]

use std::ffi::{c_char, c_int, c_uchar, c_uint, c_void};

/// An object of the engine whose layout only C knows, or one of Rust that C only passes back.
pub(crate) type Pointer = *mut c_void;

/// Connects a node to another one. It takes an argument, the address, and the place for the socket.
pub(crate) type Connect = unsafe extern "C" fn(Pointer, *const c_char, *mut c_int) -> c_int;
/// Sets one value of a node.
pub(crate) type Setter<T> = unsafe extern "C" fn(Pointer, T) -> c_int;
/// The body of an SQL function, or a step of an aggregate.
pub(crate) type Step = unsafe extern "C" fn(Pointer, c_int, *mut Pointer);
pub(crate) type Finish = unsafe extern "C" fn(Pointer);
/// Appends bytes to an answer of the node.
pub(crate) type Put = unsafe extern "C" fn(Pointer, *const u8, usize) -> c_int;

/// `dqlite_node_info_ext`.
#[repr(C)]
pub(crate) struct Member {
    /// The size of this struct in bytes.
    pub(crate) size: u64,
    pub(crate) id: u64,
    /// A pointer to a NUL-terminated text.
    pub(crate) address: u64,
    pub(crate) role: u64,
}

/// Other systems than Linux have no engine. There, `linux::require` refuses a node before any of these is called.
macro_rules! linked {
    ($($name:ident($($argument:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        #[cfg(target_os = "linux")]
        unsafe extern "C" {$(
            #[link_name = concat!("quorate_engine_", stringify!($name))]
            pub(crate) fn $name($($argument: $type),*) $(-> $result)?;
        )*}
        $(
            #[cfg(not(target_os = "linux"))]
            pub(crate) unsafe extern "C" fn $name($(_: $type),*) $(-> $result)? {
                unreachable!("BUG: this system has no engine")
            }
        )*
    };
}

linked! {
    // dqlite.h
    dqlite_version_number() -> c_int;
    dqlite_generate_node_id(address: *const c_char) -> u64;
    dqlite_node_create(id: u64, address: *const c_char, directory: *const c_char, node: *mut Pointer) -> c_int;
    dqlite_node_destroy(node: Pointer);
    dqlite_node_errmsg(node: Pointer) -> *const c_char;
    dqlite_node_get_bind_address(node: Pointer) -> *const c_char;
    dqlite_node_handover(node: Pointer) -> c_int;
    dqlite_node_recover_ext(node: Pointer, members: *mut Member, count: c_int) -> c_int;
    dqlite_node_set_auto_recovery(node: Pointer, is_on: bool) -> c_int;
    dqlite_node_set_bind_address(node: Pointer, address: *const c_char) -> c_int;
    dqlite_node_set_block_size(node: Pointer, bytes: usize) -> c_int;
    dqlite_node_set_busy_timeout(node: Pointer, milliseconds: c_uint) -> c_int;
    dqlite_node_set_connect_func(node: Pointer, connect: Connect, argument: Pointer) -> c_int;
    dqlite_node_set_failure_domain(node: Pointer, domain: u64) -> c_int;
    dqlite_node_set_network_latency_ms(node: Pointer, milliseconds: c_uint) -> c_int;
    dqlite_node_set_pool_thread_count(node: Pointer, threads: c_uint) -> c_int;
    dqlite_node_set_snapshot_compression(node: Pointer, is_on: bool) -> c_int;
    dqlite_node_set_snapshot_params_v2(node: Pointer, threshold: c_uint, trailing: c_uint, strategy: c_int) -> c_int;
    dqlite_node_start(node: Pointer) -> c_int;
    dqlite_node_stop(node: Pointer) -> c_int;

    // sqlite3.h
    sqlite3_aggregate_context(context: Pointer, bytes: c_int) -> Pointer;
    sqlite3_auto_extension(entry: unsafe extern "C" fn(Pointer, Pointer, Pointer) -> c_int) -> c_int;
    sqlite3_column_count(statement: Pointer) -> c_int;
    sqlite3_column_decltype(statement: Pointer, column: c_int) -> *const c_char;
    sqlite3_context_db_handle(context: Pointer) -> Pointer;
    sqlite3_create_function(
        db: Pointer, name: *const c_char, arguments: c_int, flags: c_int, data: Pointer, call: Option<Step>, step: Option<Step>,
        finish: Option<Finish>
    ) -> c_int;
    sqlite3_errmsg(db: Pointer) -> *const c_char;
    sqlite3_file_control(db: Pointer, schema: *const c_char, request: c_int, argument: Pointer) -> c_int;
    sqlite3_finalize(statement: Pointer) -> c_int;
    sqlite3_libversion() -> *const c_char;
    sqlite3_mutex_alloc(number: c_int) -> Pointer;
    sqlite3_mutex_enter(mutex: Pointer);
    sqlite3_mutex_leave(mutex: Pointer);
    sqlite3_prepare_v2(db: Pointer, sql: *const c_char, bytes: c_int, statement: *mut Pointer, tail: Pointer) -> c_int;
    sqlite3_result_blob64(context: Pointer, start: *const u8, bytes: u64, destructor: isize);
    sqlite3_result_double(context: Pointer, number: f64);
    sqlite3_result_error(context: Pointer, message: *const u8, bytes: c_int);
    sqlite3_result_int64(context: Pointer, number: i64);
    sqlite3_result_null(context: Pointer);
    sqlite3_result_text64(context: Pointer, start: *const u8, bytes: u64, destructor: isize, encoding: c_uchar);
    sqlite3_user_data(context: Pointer) -> Pointer;
    sqlite3_value_blob(value: Pointer) -> *const u8;
    sqlite3_value_bytes(value: Pointer) -> c_int;
    sqlite3_value_double(value: Pointer) -> f64;
    sqlite3_value_int64(value: Pointer) -> i64;
    sqlite3_value_text(value: Pointer) -> *const u8;
    sqlite3_value_type(value: Pointer) -> c_int;

    // engine/src, for one node
    attach(node: Pointer, version: *const c_char, has_exact_values: bool) -> Pointer;
    detach(patches: Pointer);
    advance_unless_heard(patches: Pointer, heard: u64, milliseconds: u64);
    describe(patches: Pointer, describe: unsafe extern "C" fn(*const c_void, Put, Pointer) -> c_int);
    is_asked_to_vote(patches: Pointer) -> bool;
    last_heard(patches: Pointer) -> u64;
    on_failure(patches: Pointer, tell: unsafe extern "C" fn(*const c_void, *const c_char), context: *const c_void);
    pages(patches: Pointer) -> c_int;
    safe_on_disk(patches: Pointer) -> u64;
    set_filter(patches: Pointer, calls: *const c_void, context: *const c_void);
    set_kept_log(patches: Pointer, bytes: usize);
    set_loadables(patches: Pointer, all: *const c_void, count: usize) -> bool;
    set_quota(patches: Pointer, option: u64, takes_all_room: bool);
    take_all_room(patches: Pointer);
    follow_data(patches: Pointer);
    silence(patches: Pointer) -> u64;
    use_disk(patches: Pointer, committed: u64, term: u64) -> bool;
    watch(patches: Pointer, calls: *const c_void, context: *const c_void, wants_totals: bool);
    withhold(patches: Pointer, is_withheld: bool);

    // engine/src, for the process or the calling thread
    claim(bytes: usize) -> bool;
    must_stop() -> bool;
    on_warning(tell: unsafe extern "C" fn(*const c_char));
    print_backtrace();
    time() -> u64;
    try_loadables(all: *const c_void, count: usize, fault: *mut u8) -> usize;

    // engine/src/readers/reader.c
    reader_open(file: c_int, name: *const c_char, reader: *mut Pointer) -> c_int;
    reader_close(reader: Pointer);
    reader_release(reader: Pointer);
    read_at(reader: Pointer, read: Pointer, version: u64) -> c_int;

    // engine/src/readers/viewer.c
    viewer_open(file: c_int, name: *const c_char, offset: u64, ticket: u64, viewer: *mut Pointer) -> c_int;
    viewer_close(viewer: Pointer);
    viewer_is_current(viewer: Pointer, trusts_lease: bool) -> bool;
    viewer_keep(viewer: Pointer, entry: u64);
    viewer_look(viewer: Pointer, keeps: bool, version: Pointer) -> c_int;
    viewer_read(viewer: Pointer, version: *const c_void, number: u32, page: *mut u8) -> c_int;
}
