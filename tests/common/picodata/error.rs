//! The server's errors. Each has a severity, a code and a message, and nothing else.

use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PgError {
    pub code: &'static str,
    pub message: String,
}

impl PgError {
    pub fn new(code: &'static str, message: impl Into<String>) -> PgError {
        PgError {
            code,
            message: message.into(),
        }
    }

    /// Returns the error of most failed statements: its code is always the
    /// same, and only its text tells them apart.
    pub fn sql(message: impl fmt::Display) -> PgError {
        PgError::new("XX000", format!("sbroad: {message}"))
    }

    pub fn protocol(message: impl fmt::Display) -> PgError {
        PgError::new("08P01", format!("protocol violation: {message}"))
    }

    pub fn unsupported(message: impl fmt::Display) -> PgError {
        PgError::new("0A000", format!("feature is not supported: {message}"))
    }

    pub fn no_table(name: &str) -> PgError {
        PgError::sql(format!("table with name {name:?} not found"))
    }

    /// `access` is `Read` or `Write`.
    pub fn access_denied(access: &str, table: &str, user: &str) -> PgError {
        let text = format!(
            "box error: AccessDenied: {access} access to space '{table}' is denied for user '{user}'"
        );
        PgError::new("XX000", text)
    }

    /// Returns the error of a change of the schema whose object is missing.
    pub fn missing(object: &str, name: &str) -> PgError {
        PgError::new("XX000", format!("{object} {name} does not exist"))
    }

    /// Returns an error that happened on another replicaset: a text that contains JSON.
    pub fn remote(replicaset: &str, inner: &str) -> PgError {
        let message = format!(
            "Error on replicaset {replicaset}: Failed to execute '.proc_sql_execute': {inner}"
        );
        PgError::sql(format!(
            "box error: ProcLua: {{\"code\":32,\"base_type\":\"ClientError\",\"type\":\"ClientError\",\
             \"message\":{},\"trace\":[{{\"file\":\"builtin/sql.lua\",\"line\":117}}]}}",
            json_text(&message)
        ))
    }

    pub fn duplicate_key(table: &str) -> String {
        format!(
            "TupleFound: Duplicate key exists in unique index \"{table}_pkey\" in space \"{table}\" \
             with old tuple and new tuple"
        )
    }
}

/// Returns a JSON string with its quotes.
pub fn json_text(text: &str) -> String {
    let mut json = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => json.extend(['\\', c]),
            '\n' => json.push_str("\\n"),
            c if c < ' ' => json.push_str(&format!("\\u{:04x}", c as u32)),
            c => json.push(c),
        }
    }
    json.push('"');
    json
}
