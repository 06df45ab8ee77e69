//! A report in the terms of OpenTelemetry's semantic conventions for database clients. All languages take their spans from
//! here.

use std::borrow::Cow;
use std::time::SystemTime;

use crate::hook::report::{Report, name_of, shortened};
use crate::logging::code_of;
use crate::net::address::Address;
use crate::sql;
use crate::value::Value;

/// The most bytes of a span's name. The conventions allow a summary 255 characters.
const NAME_LIMIT: usize = 250;

/// A key and its value, which is a string, an integer, a float or a boolean.
pub type SpanAttribute = (Cow<'static, str>, Value);

/// The data for an OpenTelemetry `client` span that describes a statement. Take its start time and duration from the
/// [`Report`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Span {
    /// The command and the first table, such as `INSERT fruit`.
    pub name: String,
    /// The standard attributes, and those that begin with `quorate.`.
    pub attributes: Vec<SpanAttribute>,
    /// The description of the status `error`; `None` after success.
    pub error: Option<String>,
    /// An event `retry` for each of the first attempts that were retried.
    pub events: Vec<SpanEvent>,
}

/// Something that happened during a [`Span`].
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct SpanEvent {
    /// What happened.
    pub name: &'static str,
    /// When it happened.
    pub time: SystemTime,
    /// The details.
    pub attributes: Vec<SpanAttribute>,
}

impl Report<'_> {
    /// Describes the statement as a span. It contains no literals, parameters or server messages, unless the option
    /// `report_values` is on.
    pub fn span(&self) -> Span {
        let mut all = Attributes::default();
        all.text("db.system.name", self.system);
        all.text("db.namespace", self.database);
        all.text("db.query.text", self.shown_sql());
        let name = self.name(&mut all);
        all.server(self.node);
        if self.sets > 1 {
            all.count("db.operation.batch.size", self.sets);
        }
        all.count("db.response.returned_rows", self.rows_returned);
        if let Some(rows) = self.rows_changed {
            all.count("quorate.changed_rows", rows);
        }
        all.add("quorate.wait", Value::Float(self.wait.as_secs_f64()));
        all.count("quorate.retries", self.retries.into());
        for (key, is_so) in [
            ("quorate.grouped", self.is_grouped),
            ("quorate.settled", self.is_settled),
        ] {
            if is_so {
                all.add(key, Value::Bool(true));
            }
        }
        if let Some(error) = self.error {
            let (code, kind) = (code_of(error), name_of(error.kind()));
            all.text("error.type", code.as_ref().unwrap_or(&kind));
            all.text("db.response.status_code", code.unwrap_or_default());
            all.text("quorate.error.kind", kind);
            all.text("quorate.outcome", name_of(error.outcome()));
            all.text("quorate.token", error.token().unwrap_or_default());
        }
        for (key, value) in self.shown_params() {
            all.add(format!("db.query.parameter.{key}"), Value::Text(value));
        }
        Span {
            name,
            attributes: all.0,
            error: self.shown_error(),
            events: self.events(),
        }
    }

    /// Returns the name of the span, and adds the attributes that it is made of.
    fn name(&self, all: &mut Attributes) -> String {
        let named = sql::command_and_table(self.sql, self.dialect);
        let Some((command, table)) = named.filter(|(command, _)| !command.is_empty()) else {
            return self.database.to_owned();
        };
        let batch = if self.sets > 1 { "BATCH " } else { "" };
        let operation = shortened(&format!("{batch}{command}"), NAME_LIMIT);
        // One table has one name, whether or not it is quoted.
        let summary = match table.map(|table| table.replace(['"', '`'], "")) {
            Some(table) => shortened(&format!("{operation} {table}"), NAME_LIMIT),
            None => operation.clone(),
        };
        all.text("db.operation.name", operation);
        all.text("db.query.summary", &summary);
        summary
    }

    fn events(&self) -> Vec<SpanEvent> {
        let events = self.attempts.iter().map(|attempt| {
            let mut all = Attributes::default();
            all.server(&attempt.node);
            all.text("quorate.error.kind", name_of(attempt.kind));
            SpanEvent {
                name: "retry",
                time: self.started + attempt.after,
                attributes: all.0,
            }
        });
        events.collect()
    }
}

#[derive(Default)]
struct Attributes(Vec<SpanAttribute>);

impl Attributes {
    fn add(&mut self, key: impl Into<Cow<'static, str>>, value: Value) {
        self.0.push((key.into(), value));
    }

    /// Adds a text, unless it is empty.
    fn text(&mut self, key: &'static str, text: impl Into<String>) {
        let text = text.into();
        if !text.is_empty() {
            self.add(key, Value::Text(text));
        }
    }

    fn count(&mut self, key: &'static str, number: u64) {
        self.add(key, Value::Int(number.try_into().unwrap_or(i64::MAX)));
    }

    /// Adds a host and its port, or the name of a Unix socket.
    fn server(&mut self, node: &str) {
        let address = Address::read(node, None).ok();
        let host = address.as_ref().and_then(Address::host);
        self.text("server.address", host.unwrap_or(node));
        if let Some(port) = address.as_ref().and_then(Address::port) {
            self.count("server.port", port.into());
        }
    }
}
