//! The query that finds the other forms of UUIDs or times in a column. `stored_forms` runs it, and acts on its rows.

use crate::dqlite::session::operands::times::Time;
use crate::error::{Error, ErrorKind};
use crate::value::{Value, ValueRef};

/// A column that parameters are compared with or inserted into.
#[derive(Clone)]
pub(super) struct Lookup {
    pub(super) table: String,
    pub(super) column: String,
    pub(super) is_uuid: bool,
    /// Whether another form is a reason to refuse the statement.
    pub(super) refuses: bool,
    pub(super) parameters: Vec<usize>,
    /// Other columns that narrow the search, each with one parameter for all of `parameters`, or one for each.
    pub(super) narrowed_by: Vec<(String, Vec<usize>)>,
    /// Whether no index serves it. It then reads the table once for all values.
    pub(super) scans: bool,
}

impl Lookup {
    /// Returns the number of parameters that the query has for each value.
    pub(super) fn width(&self) -> usize {
        2 + self.narrowed_by.len()
    }

    /// Returns those parameters, for the one at a position in `parameters`.
    pub(super) fn row(&self, position: usize, values: &[Value]) -> Vec<Value> {
        let of = |indexes: &[usize]| {
            let index = indexes.get(position).or(indexes.first());
            index
                .and_then(|index| values.get(*index))
                .cloned()
                .unwrap_or_default()
        };
        let value = of(&self.parameters);
        let other = match &value {
            Value::Uuid(uuid) => uuid.as_bytes().to_vec().into(),
            time => Time::of(&time.as_ref()).map(|time| time.local()).into(),
        };
        let narrowing = self.narrowed_by.iter().map(|(_, indexes)| of(indexes));
        [value, other].into_iter().chain(narrowing).collect()
    }

    /// Returns the query for `count` values. A row has the position of a value, and a stored one that may be the same.
    pub(super) fn sql(&self, count: usize) -> String {
        let table = quoted(&self.table);
        let column = |name: &str| format!("{table}.{}", quoted(name));
        let c = column(&self.column);
        let rows = (0..count).map(|at| format!("({at}{})", ",?".repeat(self.width())));
        let rows = rows.collect::<Vec<_>>().join(",");
        let (sent, other) = ("quorate_given.column2", "quorate_given.column3");
        let with_t = format!("replace({other},' ','T')");
        let (mut condition, sieve) = match self.is_uuid {
            true => (
                format!("{c} IN (upper({sent}),{other},hex({other}),lower(hex({other})))"),
                format!(
                    "(length({c})<>36 OR {c}<>lower({c})) AND CASE typeof({c}) WHEN 'blob' THEN hex({c}) \
                     ELSE upper(replace({c},'-','')) END IN (SELECT hex({other}) FROM quorate_given)"
                ),
            ),
            false => (
                format!(
                    "({c} BETWEEN {other} AND {other}||'Z' OR {c} BETWEEN {with_t} AND {with_t}||'Z' \
                     OR {c} IN (substr({other},1,10),substr({other},1,16),substr({with_t},1,16),strftime('%s',{sent})+0)) \
                     AND (typeof({c})='integer' OR julianday({c})=julianday({sent}))"
                ),
                format!(
                    "CASE typeof({c}) WHEN 'text' THEN strftime('%s',{c})+0 ELSE {c} END \
                     IN (SELECT strftime('%s',{sent})+0 FROM quorate_given)"
                ),
            ),
        };
        for (at, (name, _)) in (4..).zip(&self.narrowed_by) {
            condition += &format!(" AND {}=quorate_given.column{at}", column(name));
        }
        let source = match self.scans {
            true => format!("{table} CROSS JOIN quorate_given WHERE {sieve} AND"),
            false => format!("quorate_given CROSS JOIN {table} WHERE"),
        };
        // With NOCASE, capitals are no other form.
        format!(
            "WITH quorate_given AS (VALUES {rows}) SELECT DISTINCT quorate_given.column1,+{c} FROM {source} {condition} AND {c}<>{sent}"
        )
    }

    pub(super) fn refusal(&self) -> Error {
        let (table, column) = (&self.table, &self.column);
        let text = match self.is_uuid {
            true => format!(
                "{table}.{column} has this UUID in a different format from the hyphenated string that would be sent; pass the \
                 stored form: the 16 bytes as a blob, or the digits as a string"
            ),
            false => format!(
                "{table}.{column} has this timestamp in a different format from the one that would be sent; pass the stored \
                 form, which `SELECT +{column}` returns, or find the row with `{column} = ?`"
            ),
        };
        Error::new(ErrorKind::Conversion, text)
    }
}

fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Reports whether a value has forms.
pub(super) fn has_forms(value: &ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Uuid(_)) || Time::of(value).is_some()
}
