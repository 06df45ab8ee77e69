//! The query that finds the forms in which a column has UUIDs or times. `stored_forms` runs it, and acts on its rows.

use std::collections::HashMap;
use std::sync::Arc;

use crate::dqlite::session::rewrite::operands::times::Time;
use crate::error::{Error, ErrorKind};
use crate::sql::quoted;
use crate::value::{Value, ValueRef};

/// What a statement does with a value and a column. A later one asks more of the value's form.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Role {
    /// It is compared by `<` or `>`.
    Ordered,
    Stored,
    Equal,
}

/// A column that parameters are compared with or inserted into.
#[derive(Clone)]
pub(super) struct Lookup {
    pub(super) table: String,
    pub(super) column: String,
    pub(super) is_uuid: bool,
    /// Whether the column is the one that a foreign key refers to.
    pub(super) is_parent: bool,
    pub(super) role: Role,
    /// The bit of the key of which the column is a part, or 0, and the condition of that key's index.
    pub(super) key: i64,
    pub(super) condition: Option<String>,
    /// The name of the table in the assignments of an UPDATE.
    pub(super) updated: Option<String>,
    /// Whether it may find the time in many rows that the statement does not mean. It then stops at the first, and only a form with a
    /// blank counts, since another one would change the order of all rows.
    pub(super) has_ties: bool,
    /// The index of each parameter, and that of its flow.
    pub(super) parameters: Vec<(usize, usize)>,
    pub(super) narrowed_by: Vec<Narrowing>,
    /// The literals of the statement, whose indexes follow those of its parameters.
    pub(super) literals: Arc<[Value]>,
    /// Whether one of those is unique.
    pub(super) is_narrowed_by_key: bool,
    /// Whether they make up a unique key together with the column, so that each form stands for one row.
    pub(super) covers_key: bool,
    /// Whether no index serves it. It then reads the table once for all values.
    pub(super) scans: bool,
    /// Whether it is not run: no index has its column, so the statement can test the forms itself, on the rows that it reads anyway.
    pub(super) is_inline: bool,
}

/// Where the UUIDs and times of a statement are looked up, by its hash. They hold until the schema changes.
#[derive(Default)]
pub(in crate::dqlite::session) struct Plans(pub(super) HashMap<u64, Arc<[Lookup]>>);

/// Another column that narrows the search.
#[derive(Clone)]
pub(super) struct Narrowing {
    pub(super) column: String,
    /// One value for all parameters of the lookup, or one for each.
    pub(super) values: Vec<usize>,
    pub(super) is_time: bool,
    /// The column that has these values, if they only find the rows that have those of `column`.
    pub(super) through: Option<String>,
}

impl Lookup {
    /// Reports whether its rows may choose the form of a value. A row with another key does not.
    pub(super) fn decides(&self) -> bool {
        !(self.has_ties && self.role == Role::Stored)
    }

    /// Returns the number of parameters that the query has for each value.
    pub(super) fn width(&self) -> usize {
        2 + self.narrowed_by.len()
    }

    /// Returns those parameters for the one at a position in `parameters`.
    pub(super) fn row(&self, position: usize, values: &[Value]) -> Vec<Value> {
        let of = |index: Option<&usize>| {
            let literal = |index: usize| self.literals.get(index - values.len());
            let found = index.and_then(|index| values.get(*index).or_else(|| literal(*index)));
            found.cloned().unwrap_or_default()
        };
        let value = of(self.parameters.get(position).map(|(index, _)| index));
        let other = match &value {
            Value::Uuid(uuid) => uuid.as_bytes().to_vec().into(),
            time => Time::of(&time.as_ref()).map(|time| time.local()).into(),
        };
        let narrowing = self.narrowed_by.iter();
        let narrowing = narrowing.map(|one| of(one.values.get(position).or(one.values.first())));
        [value, other].into_iter().chain(narrowing).collect()
    }

    /// Returns the query for `count` values. A row has the position of a value, and a stored one that may be the same. For a UUID,
    /// the form that is sent is left out.
    pub(super) fn sql(&self, count: usize) -> String {
        let table = quoted(&self.table);
        let column = |name: &str| format!("{table}.{}", quoted(name));
        let c = column(&self.column);
        let rows = (0..count).map(|at| format!("({at}{})", ",?".repeat(self.width())));
        let rows = rows.collect::<Vec<_>>().join(",");
        let (sent, other) = ("quorate_given.column2", "quorate_given.column3");
        let with_t = format!("replace({other},' ','T')");
        let padded = |text: &str, len| {
            format!("substr({text}||substr('.000000',1+(length({other})>19)),1,{len})")
        };
        let usual = [
            sent.to_owned(),
            other.to_owned(),
            format!("substr({other},1,10)"),
            format!("substr({other},1,16)"),
            padded(other, 23),
            padded(other, 26),
            format!("{}||substr({sent},-6)", padded(other, 21)),
            format!("{}||substr({sent},-6)", padded(other, 26)),
        ];
        // With NOCASE, capitals are no other form.
        let mut condition = format!("{c}<>{sent}");
        let (searches, sieve) = if self.is_uuid {
            let sieve = format!(
                "(length({c})<>36 OR {c}<>lower({c})) AND CASE typeof({c}) WHEN 'blob' THEN hex({c}) \
                 ELSE upper(replace({c},'-','')) END IN (SELECT hex({other}) FROM quorate_given)"
            );
            (
                vec![format!(
                    "{c} IN (upper({sent}),{other},hex({other}),lower(hex({other})))"
                )],
                sieve,
            )
        } else {
            condition = match self.has_ties && !self.scans {
                true => "1".to_owned(),
                false => format!("(typeof({c})='integer' OR julianday({c})=julianday({sent}))"),
            };
            let seconds = format!("strftime('%s',{sent})+0");
            let mut searches = vec![
                format!("{c} BETWEEN {other} AND {other}||'Z'"),
                format!("{c} BETWEEN {with_t} AND {with_t}||'Z'"),
                format!(
                    "{c} IN (substr({other},1,10),substr({other},1,16),substr({with_t},1,16),{seconds})"
                ),
            ];
            if self.role == Role::Stored && !self.narrowed_by.is_empty() {
                // A range would read every row with this time, whatever the rest of its key.
                searches = vec![format!(
                    "{c} IN ({},{with_t},{with_t}||'Z',{}||'Z',replace({sent},' ','T'),{seconds})",
                    usual.join(","),
                    padded(&with_t, 23),
                )];
            }
            let sieve = format!(
                "CASE typeof({c}) WHEN 'text' THEN strftime('%s',{c})+0 ELSE {c} END IN (SELECT {seconds} FROM quorate_given)"
            );
            (searches, sieve)
        };
        for (at, one) in (4..).zip(&self.narrowed_by) {
            let (c, v) = (column(&one.column), format!("quorate_given.column{at}"));
            let t = format!("replace({v},' ','T')");
            condition += &match &one.through {
                Some(by) => format!(
                    " AND {c} IN (SELECT {} FROM {table} AS quorate_own WHERE {}={v})",
                    quoted(&one.column),
                    quoted(by)
                ),
                // The driver's form, and the most common others.
                None if one.is_time => format!(
                    " AND {c} IN ({v},replace({v},'+00:00',''),replace({v},' 00:00:00+00:00',''),\
                     substr(replace({v},'+00:00','00000'),1,26),{t},replace({t},'+00:00',''),replace({t},'+00:00','Z'),\
                     substr(replace({t},'+00:00',substr('.000',1+(length({v})>25))),1,23)||'Z')"
                ),
                None => format!(" AND {c}={v}"),
            };
        }
        condition.extend(self.condition.iter().map(|own| format!(" AND ({own})")));
        // For an OR, SQLite would use only the first columns of an index.
        let (source, searches) = match self.scans {
            true => (
                format!("{table} CROSS JOIN quorate_given"),
                vec![format!("{sieve} AND ({})", searches.join(" OR "))],
            ),
            false => (format!("quorate_given CROSS JOIN {table}"), searches),
        };
        let select = |search| {
            format!(
                "SELECT DISTINCT quorate_given.column1,+{c} FROM {source} WHERE {search} AND {condition}"
            )
        };
        let probe = |form| {
            format!(
                "SELECT quorate_given.column1,{form} FROM quorate_given WHERE (SELECT 1 FROM {table} WHERE {c}={form} AND {condition})"
            )
        };
        let selects: Vec<_> = match self.has_ties && !self.scans {
            true => usual.iter().map(probe).collect(),
            false => searches.iter().map(select).collect(),
        };
        format!(
            "WITH quorate_given AS (VALUES {rows}) {}",
            selects.join(" UNION ALL ")
        )
    }

    /// Returns the condition under which a statement that tests the forms itself lets another one stand for a time: the column lacks
    /// the one that is sent, behind which a page has to go on. That search runs only if a row has another form.
    ///
    /// `placeholders` has those of the statement's parameters, by their indexes.
    pub(super) fn lacks_sent(&self, index: usize, placeholders: &[String]) -> String {
        let value = |index: usize| match index.checked_sub(placeholders.len()) {
            None => placeholders[index].clone(),
            Some(literal) => match self.literals.get(literal) {
                Some(Value::Int(number)) => number.to_string(),
                Some(Value::Text(text)) => format!("'{}'", text.replace('\'', "''")),
                _ => "NULL".to_owned(),
            },
        };
        let narrowing = self
            .narrowed_by
            .iter()
            .filter(|one| !one.is_time && one.values.len() == 1);
        let terms = narrowing
            .map(|one| (&one.column, one.values[0]))
            .chain([(&self.column, index)]);
        let terms =
            terms.map(|(column, index)| format!("quorate_own.{}={}", quoted(column), value(index)));
        let (table, terms) = (quoted(&self.table), Vec::from_iter(terms).join(" AND "));
        format!(" AND NOT EXISTS (SELECT 1 FROM {table} AS quorate_own WHERE {terms})")
    }

    /// Reports whether a step of its plan may read many rows with other values.
    pub(super) fn is_broad(&self, step: &str) -> bool {
        let Some((_, terms)) = step
            .strip_prefix("SEARCH ")
            .and_then(|rest| rest.rsplit_once(" ("))
        else {
            return false;
        };
        let mut columns = terms
            .split(" AND ")
            .filter_map(|term| term.split(['=', '<', '>']).next());
        !self.narrowed_by.is_empty()
            && !self.is_narrowed_by_key
            && !columns.any(|name| name == "rowid" || name == self.column)
    }

    pub(super) fn refusal(&self) -> Error {
        let (table, column) = (&self.table, &self.column);
        let text = match self.is_uuid {
            true => format!(
                "{table}.{column} has this UUID in a different format from the hyphenated string that would be sent; pass the \
                 stored form: the 16 bytes as a blob, or the digits as a string"
            ),
            false => format!(
                "{table}.{column} has this timestamp in different formats, and the comparison would miss some; convert the \
                 column with `quorate convert-times`, or pass a stored form, which `SELECT +{column}` returns"
            ),
        };
        Error::new(ErrorKind::Conversion, text)
    }
}

/// Reports whether a value has forms.
pub(super) fn has_forms(value: &ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Uuid(_) | ValueRef::Timestamp(_))
}

/// Returns the table that a step of a plan reads whole, in lower case.
pub(super) fn scanned_table(step: &str) -> Option<String> {
    // `min` and `max` search also without an index.
    let indexed = step
        .strip_prefix("SEARCH ")
        .filter(|rest| rest.contains(" USING AUTOMATIC ") || !rest.contains(" USING "));
    let name = step
        .strip_prefix("SCAN ")
        .or(indexed)?
        .split(" USING ")
        .next()?;
    let name = name
        .trim_end_matches(" LEFT-JOIN")
        .trim_end_matches(" EXISTS")
        .trim_start_matches("main.");
    (!["quorate_given", "CONSTANT ROW"].contains(&name)).then(|| name.to_ascii_lowercase())
}
