//! The columns by which the rows of a table are ordered, and which tell each from all others.

use std::ops::Range;

use serde_json::Value as Json;

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::picodata::discovery::{literal, text};
use crate::pool::driver::{Session, read_rows};
use crate::value::row::Row;
use crate::value::{Value, ValueRef};

const BUCKET_ID: &str = "bucket_id";

pub(super) struct Key(Vec<Part>);

struct Part {
    /// In quotes.
    name: String,
    /// The type, as a cast names it.
    kind: &'static str,
    is_descending: bool,
}

impl Part {
    /// Reports whether its text is selected too. That has all digits of a time, and shows if a double was changed.
    fn has_text(&self) -> bool {
        matches!(self.kind, "datetime" | "double")
    }

    /// Adds a value to `params`, and returns its expression. The server would take a large double for an integer.
    fn parameter(&self, value: &Value, params: &mut Vec<Value>) -> String {
        params.push(value.clone());
        let text = if self.has_text() { "::text" } else { "" };
        format!("${}{text}::{}", params.len(), self.kind)
    }

    /// With a constant, the query would go to one replicaset, which may have just handed the bucket on.
    fn equals(&self, value: &Value, params: &mut Vec<Value>) -> String {
        let value = self.parameter(value, params);
        format!("{} = coalesce({value}, {value})", self.name)
    }

    fn compared(
        &self,
        [ascending, descending]: [&str; 2],
        value: &Value,
        params: &mut Vec<Value>,
    ) -> String {
        let operator = if self.is_descending {
            descending
        } else {
            ascending
        };
        format!("{} {operator} {}", self.name, self.parameter(value, params))
    }
}

impl Key {
    /// Returns the key of a table, and its tier if it is sharded.
    pub(super) fn read(
        table: &str,
        session: &mut dyn Session,
        call: &Call<'_>,
    ) -> Result<(Key, Option<String>)> {
        let query = format!(
            "SELECT t.distribution, t.format, i.parts FROM _pico_table AS t JOIN _pico_index AS i ON i.table_id = t.id \
             WHERE t.name = {} AND i.id = 0",
            literal(table)
        );
        let mut found = None;
        let read = read_rows(session, &query, call, |row| {
            let json = |index| serde_json::from_str(&text(row.get(index)?)?).ok();
            let all = json(0).zip(json(1)).zip(json(2));
            found = all.and_then(|((distribution, format), parts)| {
                Key::parse(&distribution, &format, &parts)
            });
        });
        read.map_err(|error| match error.message().starts_with("AccessDenied") {
            true => error.context(
                "scan needs the key of the table; as an administrator, run GRANT READ ON TABLE _pico_table TO the user, and the \
                 same for _pico_index",
            ),
            false => error,
        })?;
        found.ok_or_else(|| {
            let text = format!(
                "the table {table:?} has no primary key of a known form; read it with a query"
            );
            Error::new(ErrorKind::Unsupported, text)
        })
    }

    fn parse(distribution: &Json, format: &Json, parts: &Json) -> Option<(Key, Option<String>)> {
        let mut names = Vec::new();
        for part in parts.as_array()? {
            let name = part[0].as_str().or(part["field"].as_str())?;
            let rest = part
                .as_array()
                .and_then(|all| all.get(2..))
                .unwrap_or_default();
            let mut orders = rest
                .iter()
                .chain([&part["sort_order"]])
                .filter_map(Json::as_str);
            names.push((name, orders.any(|order| order.eq_ignore_ascii_case("desc"))));
        }
        let (hashed, by_field) = (
            &distribution["ShardedImplicitly"],
            &distribution["ShardedByField"],
        );
        let tier = hashed[2].as_str().or(by_field[1].as_str());
        let kind = |name: &str| {
            let mut columns = format.as_array()?.iter();
            let column = columns.find(|column| column["name"] == name)?;
            Some(match column["field_type"].as_str()? {
                "integer" | "unsigned" => "int",
                "string" | "varchar" => "text",
                "decimal" | "number" => "decimal",
                "double" => "double",
                "boolean" => "bool",
                "datetime" => "datetime",
                "uuid" => "uuid",
                _ => return None,
            })
        };
        // A primary key is unique only within a replicaset, unless it decides the bucket. Equal values of these types may differ in
        // their bytes, and so in their hash: 1.0 and 1.00, 7.0 as an integer, a time with another offset.
        let is_part = |column: &str| names.iter().any(|(name, _)| *name == column);
        let decides = |column: &str| {
            is_part(column) && !matches!(kind(column), Some("decimal" | "double" | "datetime"))
        };
        let mut columns = hashed[0]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Json::as_str);
        if !is_part(BUCKET_ID) && !columns.all(decides) {
            names.push((BUCKET_ID, false));
        }
        let part = |(name, is_descending): (&str, bool)| {
            let kind = kind(name)?;
            let name = format!("\"{}\"", name.replace('"', "\"\""));
            Some(Part {
                name,
                kind,
                is_descending,
            })
        };
        let parts: Vec<_> = names.into_iter().map(part).collect::<Option<_>>()?;
        (!parts.is_empty()).then(|| (Key(parts), tier.map(str::to_owned)))
    }

    /// Returns the number of the [`selected`](Key::selected) columns.
    pub(super) fn width(&self) -> usize {
        self.0.len() + self.0.iter().filter(|part| part.has_text()).count()
    }

    pub(super) fn selected(&self) -> String {
        let columns = self.0.iter().enumerate().map(|(index, part)| {
            let column = format!("{} AS quorate_key_{index}", part.name);
            match part.has_text() {
                true => format!(
                    "{column}, CAST({} AS TEXT) AS quorate_text_{index}",
                    part.name
                ),
                false => column,
            }
        });
        Vec::from_iter(columns).join(", ")
    }

    pub(super) fn order(&self) -> String {
        let columns = self
            .0
            .iter()
            .enumerate()
            .map(|(index, part)| match part.is_descending {
                true => format!("quorate_key_{index} DESC"),
                false => format!("quorate_key_{index}"),
            });
        Vec::from_iter(columns).join(", ")
    }

    /// Returns the conditions for the rows that share the first columns with a key, and follow it in the next one. Adds their
    /// values to `params`.
    pub(super) fn behind(
        &self,
        key: &[Value],
        shared: usize,
        params: &mut Vec<Value>,
    ) -> Vec<String> {
        let parts = self.0.iter().zip(key).take(shared + 1).enumerate();
        let conditions = parts.map(|(index, (part, value))| match index < shared {
            true => part.equals(value, params),
            false => part.compared([">", "<"], value, params),
        });
        conditions.collect()
    }

    /// Returns the conditions for the rows that share the columns `shared` with a key, and precede it in the next one. If that is
    /// the last, the row of the key is among them.
    pub(super) fn before(
        &self,
        key: &[Value],
        shared: Range<usize>,
        params: &mut Vec<Value>,
    ) -> Vec<String> {
        let parts = self.0.iter().zip(key).enumerate();
        let conditions =
            parts
                .take(shared.end + 1)
                .skip(shared.start)
                .map(
                    |(index, (part, value))| match (index < shared.end, index + 1 == key.len()) {
                        (true, _) => part.equals(value, params),
                        (false, true) => part.compared(["<=", ">="], value, params),
                        (false, false) => part.compared(["<", ">"], value, params),
                    },
                );
        conditions.collect()
    }

    /// Returns the key of a row whose selected columns begin at `first`.
    pub(super) fn of(&self, row: &Row<'_>, first: usize) -> Result<Vec<Value>> {
        let mut next = first;
        let values = self.0.iter().map(|part| {
            let (own, text) = (next, next + usize::from(part.has_text()));
            next = text + 1;
            match (row.value(own)?, row.value(text)?) {
                (ValueRef::Float(number), ValueRef::Text(text))
                    if may_be_changed(number) && (number != 0.0 || text.parse() != Ok(0.0)) =>
                {
                    Err(Error::new(
                        ErrorKind::Unsupported,
                        format!("the server cannot order rows by the value {text} of their key; read the table with a query"),
                    ))
                }
                (ValueRef::Float(number), _) => Ok(Value::Text(format!("{:e}", number + 0.0))),
                (_, value) => Ok(value.to_owned()),
            }
        });
        values.collect()
    }
}

/// Reports whether a double of an ordered result may have been another one. The server turns a double without a fraction of
/// 2^-52 or more into a 64-bit integer on its way (`sql-ir/src/ir/value.rs`).
pub(super) fn may_be_changed(number: f64) -> bool {
    number == 0.0 || number.abs() == -(i64::MIN as f64)
}
