//! The statement hook
//!
//! The statement hook is a callback for logs, metrics and traces. It receives a report when a statement of a pool
//! completes, however the statement was run. A pool without a hook has no overhead for it.

use std::cell::OnceCell;
use std::ffi::c_void;
use std::ptr::{null, null_mut};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::ffi::boundary::{answer, borrow, boundary};
use crate::ffi::callback::{UserData, quorate_destroy_fn};
use crate::ffi::config::quorate_config;
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, quorate_status};
use crate::ffi::value::{quorate_bytes, quorate_value};
use crate::hook::report::Report;
use crate::hook::span::{Span, SpanAttribute};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// The report of a completed statement. The report and everything it points to are valid during the call of the hook.
/// The strings are not NUL-terminated. Later versions add members at the end.
#[repr(C)]
pub struct quorate_report {
    /// The number of bytes of this struct that the library has filled in.
    pub size: usize,
    /// The pointer that the `begin` callback returned for the statement; NULL if there is none.
    pub context: *mut c_void,
    /// The SQL string, as the application passed it.
    pub sql: quorate_bytes,
    /// The parameters, if the option `report_values` is on. There are none for a bulk write.
    pub params: *const quorate_value,
    pub params_len: usize,
    /// The number of parameter sets: 1, or the number of rows in one round trip of `quorate_connection_exec_many`.
    pub sets: u64,
    /// When the call began, in nanoseconds since 1970.
    pub started_ns: u64,
    /// The duration of the statement. For a query, it lasts until the rows have been read or closed.
    pub duration_ns: u64,
    /// The part of that time that it took to get a connection: to wait for one, to find the leader, to connect.
    pub wait_ns: u64,
    /// The address of the node or instance of the last attempt. Empty if that attempt got no connection.
    pub node: quorate_bytes,
    /// The number of rows that were read.
    pub rows_returned: u64,
    /// The number of rows that were inserted, changed or deleted; -1 after an error, and if the number is unknown
    /// because the rows or the result were not read.
    pub rows_changed: i64,
    /// The error, with the outcome of the statement; NULL after success. It belongs to the library.
    pub error: *const quorate_error,
    /// How many times the statement was retried.
    pub retries: u32,
    /// Whether the write was part of a group commit.
    pub is_grouped: bool,
    /// Whether the response to the write was lost, and its receipt showed that it was applied.
    pub is_settled: bool,
    /// `dqlite`, `picodata` or `postgresql`.
    pub system: quorate_bytes,
    /// The name of the database.
    pub database: quorate_bytes,
    /// For `quorate_report_span`.
    pub internal: *const c_void,
}

/// Something that happened during a span.
#[repr(C)]
pub struct quorate_trace_event {
    /// What happened: `retry`.
    pub name: quorate_bytes,
    /// When it happened, in nanoseconds since 1970.
    pub time_ns: u64,
    /// The attributes of the event, in the same form as those of a span.
    pub attributes: *const quorate_value,
    pub attributes_len: usize,
}

/// A statement described as an OpenTelemetry span of the kind `client`. Its start time and duration are in the report.
/// Later versions add members at the end.
#[repr(C)]
pub struct quorate_trace_span {
    /// The number of bytes of this struct that the library has filled in.
    pub size: usize,
    /// The command and the first table, such as `INSERT fruit`.
    pub name: quorate_bytes,
    /// The standard attributes, and those that begin with `quorate.`: strings, integers, doubles and booleans. The
    /// `name` of each value is the attribute's key.
    pub attributes: *const quorate_value,
    pub attributes_len: usize,
    /// The description for the span status `error`; empty after success.
    pub error: quorate_bytes,
    /// An event for each of the first attempts that were retried.
    pub events: *const quorate_trace_event,
    pub events_len: usize,
}

/// Returns the `context` of a statement's report, such as the caller's span. Called once for each statement, on the thread
/// of the call that sends it. It must not use the pool.
pub type quorate_begin_fn = Option<unsafe extern "C" fn(user_data: *mut c_void) -> *mut c_void>;

/// Receives the report of a statement, once for each call of `begin`. Called on the thread of the call in which the
/// statement completes, before that call returns. It must not use the pool.
pub type quorate_hook_fn =
    Option<unsafe extern "C" fn(user_data: *mut c_void, report: *const quorate_report)>;

/// Sets the statement hook. `begin`, `user_data` and `destroy` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_config_set_statement_hook(
    config: *const quorate_config,
    begin: quorate_begin_fn,
    hook: quorate_hook_fn,
    user_data: *mut c_void,
    destroy: quorate_destroy_fn,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    // Before anything can fail, so that the data is destroyed in that case too.
    let user = UserData::new(user_data, destroy);
    boundary(out_error, (), || {
        let hook = hook.ok_or_else(|| Failure::null("hook"))?;
        let user = Arc::new(user);
        let own = Arc::clone(&user);
        let begin = move || {
            let context = begin.and_then(|begin| own.call(|data| begin(data)));
            context.unwrap_or(null_mut()).expose_provenance()
        };
        let end = move |context, report: &Report<'_>| {
            let context = std::ptr::with_exposed_provenance_mut(context);
            with_report(report, context, |report| {
                user.call(|data| hook(data, report));
            });
        };
        let config = &borrow(config, "config")?.config;
        config.lock().set_statement_hook_with(begin, end);
        Ok(())
    })
}

/// Describes the statement of a report as a span, which is valid as long as the report. It contains no literals,
/// parameters or server messages, unless the option `report_values` is on. Call it on the thread of the hook. Returns
/// NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_report_span(
    report: *const quorate_report,
) -> *const quorate_trace_span {
    answer(null(), || {
        // SAFETY: `with_report` has set it to a `Source` that outlives the report.
        let source = unsafe { report.as_ref()?.internal.cast::<Source<'_>>().as_ref()? };
        let own = source.span.get_or_init(|| OwnedSpan::of(source.report));
        Some(&raw const own.span)
    })
}

/// What the member `internal` of a report points to.
struct Source<'r> {
    report: &'r Report<'r>,
    span: OnceCell<OwnedSpan>,
}

/// A span for C, and the memory that it points to.
struct OwnedSpan {
    span: quorate_trace_span,
    _memory: (Span, Vec<Vec<quorate_value>>, Vec<quorate_trace_event>),
}

impl OwnedSpan {
    fn of(report: &Report<'_>) -> Self {
        let own = report.span();
        let mut lists = Vec::new();
        let mut list = |attributes: &[SpanAttribute]| {
            let each = attributes.iter();
            let values: Vec<_> = each
                .map(|(key, value)| named(key, value.as_ref()))
                .collect();
            let place = (values.as_ptr(), values.len());
            lists.push(values);
            place
        };
        let (attributes, attributes_len) = list(&own.attributes);
        let events = own.events.iter().map(|event| {
            let (attributes, attributes_len) = list(&event.attributes);
            quorate_trace_event {
                name: quorate_bytes::of(event.name),
                time_ns: since_1970(event.time),
                attributes,
                attributes_len,
            }
        });
        let events: Vec<_> = events.collect();
        OwnedSpan {
            span: quorate_trace_span {
                size: size_of::<quorate_trace_span>(),
                name: quorate_bytes::of(&own.name),
                attributes,
                attributes_len,
                error: quorate_bytes::of(own.error.as_deref().unwrap_or_default()),
                events: events.as_ptr(),
                events_len: events.len(),
            },
            _memory: (own, lists, events),
        }
    }
}

fn with_report(report: &Report<'_>, context: *mut c_void, call: impl FnOnce(&quorate_report)) {
    let params: Vec<_> = match report.params {
        None => Vec::new(),
        Some(ParamsRef::Positional(values)) => {
            values.iter().copied().map(quorate_value::of).collect()
        }
        Some(ParamsRef::Named(values)) => values
            .iter()
            .map(|(name, value)| named(name, *value))
            .collect(),
    };
    let error = report.error.map(|error| quorate_error::of(error.copy()));
    let source = Source {
        report,
        span: OnceCell::new(),
    };
    call(&quorate_report {
        size: size_of::<quorate_report>(),
        context,
        sql: quorate_bytes::of(report.sql),
        params: params.first().map_or(null(), |_| params.as_ptr()),
        params_len: params.len(),
        sets: report.sets,
        started_ns: since_1970(report.started),
        duration_ns: nanoseconds(report.duration),
        wait_ns: nanoseconds(report.wait),
        node: quorate_bytes::of(report.node),
        rows_returned: report.rows_returned,
        rows_changed: (report.rows_changed).map_or(-1, |rows| rows.try_into().unwrap_or(i64::MAX)),
        error: error.as_ref().map_or(null(), std::ptr::from_ref),
        retries: report.retries,
        is_grouped: report.is_grouped,
        is_settled: report.is_settled,
        system: quorate_bytes::of(report.system),
        database: quorate_bytes::of(report.database),
        internal: (&raw const source).cast(),
    });
}

fn named(name: &str, value: ValueRef<'_>) -> quorate_value {
    quorate_value {
        name: name.as_ptr().cast(),
        // The greatest number would say that the name ends with a NUL.
        name_length: name.len().min(u32::MAX as usize - 1) as u32,
        ..quorate_value::of(value)
    }
}

fn nanoseconds(time: Duration) -> u64 {
    time.as_nanos().try_into().unwrap_or(u64::MAX)
}

fn since_1970(time: SystemTime) -> u64 {
    nanoseconds(
        time.duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default(),
    )
}
