//! Picodata's tables as its catalogue describes them, and the statements that create them again. The JSON documents are
//! parsed here, because Picodata's SQL has no functions for them.

use quorate::{Error, ErrorKind};
use serde_json::Value as Json;

/// Rows of texts, with `None` for NULL.
type Texts = Vec<Vec<Option<String>>>;

/// Returns a name as a statement has it.
type Quote<'q> = &'q dyn Fn(&str) -> String;

/// A column of the server's own, which a statement can name only in a primary key.
const BUCKET_ID: &str = "bucket_id";

pub(crate) struct Table {
    pub(crate) name: String,
    pub(crate) columns: Vec<Column>,
    /// That of the primary key first, and the others in the order of their creation.
    indexes: Vec<Index>,
    distribution: Json,
    /// `memtx` or `vinyl`.
    engine: String,
    /// A list of objects with one field each: `[{"unlogged":true}]`.
    options: Json,
}

pub(crate) struct Column {
    pub(crate) name: String,
    /// The type as a statement names it, in lower case.
    pub(crate) kind: String,
    pub(crate) is_nullable: bool,
}

struct Index {
    name: String,
    /// `tree`, `hash`, `rtree` or `bitset`.
    kind: String,
    /// The name of each column, and whether it is in descending order.
    parts: Vec<(String, bool)>,
    /// A list of objects with one field each: `[{"unique":true},{"hint":false}]`.
    options: Json,
}

/// Reads the table called `name`, or all tables if that is empty. Ignores case if no name matches exactly. `ask` runs a
/// query.
pub(crate) fn read(
    name: &str,
    mut ask: impl FnMut(&str) -> quorate::Result<Texts>,
) -> quorate::Result<Vec<Table>> {
    let mut ask = |sql: &str| ask(sql).map_err(with_grants);
    let mut indexes = ask("SELECT table_id, id, name, type, parts, opts FROM _pico_index")?;
    // The first index of a table is that of its primary key, with the id 0.
    indexes.sort_by_key(|index| index[1].as_deref().and_then(|id| id.parse::<u64>().ok()));
    let select =
        |more| format!("SELECT id, name, format, distribution, engine{more} FROM _pico_table");
    let rows = match ask(&select(", opts")) {
        // Older versions have no options of tables.
        Err(error) if error.kind() == ErrorKind::Database && error.message().contains("opts") => {
            ask(&select(""))
        }
        rows => rows,
    };
    let rows = rows?;
    let names = || rows.iter().filter_map(|row| row.get(1)?.as_deref());
    // A statement takes a name without quotes for that in lower case.
    let lower = name.to_lowercase();
    let wanted = (names().find(|own| *own == name))
        .or_else(|| names().find(|own| *own == lower))
        .or_else(|| names().filter(|own| own.to_lowercase() == lower).min());
    let mut tables = Vec::new();
    for row in &rows {
        let text = |column: usize| row.get(column).cloned().flatten().unwrap_or_default();
        let own = text(1);
        if own.starts_with("_pico_") || !(name.is_empty() || wanted == Some(&*own)) {
            continue;
        }
        let indexes = indexes.iter().filter(|index| index[0] == row[0]);
        let format = document(&text(2));
        let columns = items(&format).filter(|column| column["name"] != BUCKET_ID);
        tables.push(Table {
            name: own,
            columns: columns.map(Column::of).collect(),
            indexes: indexes.map(|row| Index::of(row)).collect(),
            distribution: document(&text(3)),
            engine: text(4),
            options: document(&text(5)),
        });
    }
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(tables)
}

/// Adds the cure to the error for a user who may not read the catalogue.
fn with_grants(error: Error) -> Error {
    match error.message().starts_with("AccessDenied: ") {
        true => error.context(
            "the list of tables cannot be read without GRANT READ ON TABLE _pico_table TO the user, and GRANT READ ON \
             TABLE _pico_index",
        ),
        false => error,
    }
}

fn document(text: &str) -> Json {
    serde_json::from_str(text).unwrap_or(Json::Null)
}

fn items(document: &Json) -> impl Iterator<Item = &Json> {
    document.as_array().into_iter().flatten()
}

/// Reports whether a list of options has one that is true.
fn is_set(options: &Json, name: &str) -> bool {
    items(options).any(|option| option[name] == true || option[name][0] == true)
}

/// Returns the digits of a decimal, which a document has as a MessagePack extension: `[1,[2,28]]` is 0.01. Its bytes are
/// the scale, then two digits each, with the sign in the last half.
fn decimal(value: &Json) -> Option<String> {
    let bytes: Option<Vec<u64>> = items(&value[1]).map(Json::as_u64).collect();
    let bytes = bytes.filter(|_| value[0] == 1)?;
    let (scale, digits) = bytes.split_first().filter(|(scale, _)| **scale < 0x80)?;
    let digits: String = digits.iter().map(|byte| format!("{byte:02x}")).collect();
    let scale = *scale as usize;
    let digits = digits.strip_suffix('c')?.trim_start_matches('0');
    let digits = format!("{digits:0>width$}", width = scale + 1);
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    // The server's grammar needs the point.
    Some(format!("{whole}.{fraction:0<1}"))
}

impl Column {
    /// Converts an element of `_pico_table.format`.
    fn of(column: &Json) -> Column {
        let kind = match column["field_type"].as_str().unwrap_or_default() {
            "string" => "text",
            "map" => "json",
            "map[]" => "json[]",
            other => other,
        };
        Column {
            name: column["name"].as_str().unwrap_or_default().to_owned(),
            kind: kind.to_owned(),
            is_nullable: column["is_nullable"] == true,
        }
    }
}

impl Index {
    /// Converts a row of `_pico_index`.
    fn of(row: &[Option<String>]) -> Index {
        let text = |column: usize| row[column].clone().unwrap_or_default();
        // The column, its type, collation, whether it may be NULL, a path and, if it is descending, its order.
        let part = |part: &Json| Some((part[0].as_str()?.to_owned(), part[5] == "desc"));
        Index {
            name: text(2),
            kind: text(3),
            parts: items(&document(&text(4))).filter_map(part).collect(),
            options: document(&text(5)),
        }
    }

    fn list(&self, quote: Quote<'_>, with_bucket: bool) -> String {
        let parts = self.parts.iter();
        let parts = parts.filter(|(name, _)| with_bucket || name != BUCKET_ID);
        let parts = parts.map(|(name, is_descending)| match is_descending {
            true => format!("{} DESC", quote(name)),
            false => quote(name),
        });
        parts.collect::<Vec<_>>().join(", ")
    }

    /// Returns the clause WITH, after a space, if it has options other than `unique`.
    fn with(&self) -> String {
        let options = items(&self.options).filter_map(Json::as_object).flatten();
        let options = options.filter(|(name, _)| *name != "unique");
        let options = options.map(|(name, value)| match value {
            Json::String(word) => format!("{name} = {word}"),
            _ => format!(
                "{name} = {}",
                decimal(value).unwrap_or_else(|| value.to_string())
            ),
        });
        match options.collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => none,
            options => format!(" WITH ({options})"),
        }
    }
}

impl Table {
    pub(crate) fn is_in_key(&self, column: &str) -> bool {
        let mut parts = self.indexes.iter().take(1).flat_map(|key| &key.parts);
        parts.any(|(name, _)| name == column)
    }

    /// Returns the statements that create the table and its indexes.
    pub(crate) fn statements(&self, quote: Quote<'_>) -> Vec<String> {
        let indexes = self.indexes.iter().skip(1);
        let indexes = indexes.map(|index| self.create_index(index, quote));
        [self.create(quote)].into_iter().chain(indexes).collect()
    }

    fn create(&self, quote: Quote<'_>) -> String {
        let column = |column: &Column| {
            let null = if column.is_nullable { "" } else { " NOT NULL" };
            format!(
                "{} {}{null}",
                quote(&column.name),
                column.kind.to_uppercase()
            )
        };
        let mut lines: Vec<_> = self.columns.iter().map(column).collect();
        let key = self.indexes.first();
        let with_bucket = is_set(&self.options, "pk_contains_bucket_id");
        lines.extend(key.map(|key| format!("PRIMARY KEY ({})", key.list(quote, with_bucket))));
        let unlogged = if is_set(&self.options, "unlogged") {
            "UNLOGGED "
        } else {
            ""
        };
        let engine = match self.engine.as_str() {
            "" | "memtx" => String::new(),
            // The options of a table are kept with its primary key.
            engine => format!(
                " USING {}{}",
                engine.to_uppercase(),
                key.map(Index::with).unwrap_or_default()
            ),
        };
        let sharded = &self.distribution["ShardedImplicitly"];
        let by: Vec<_> = items(&sharded[0])
            .filter_map(Json::as_str)
            .map(quote)
            .collect();
        let distribution = match sharded[2].as_str() {
            _ if by.is_empty() => "GLOBALLY".to_owned(),
            None | Some("default") => format!("BY ({})", by.join(", ")),
            Some(tier) => format!("BY ({}) IN TIER {}", by.join(", "), quote(tier)),
        };
        format!(
            "CREATE {unlogged}TABLE {} (\n  {}\n){engine} DISTRIBUTED {distribution};",
            quote(&self.name),
            lines.join(",\n  ")
        )
    }

    fn create_index(&self, index: &Index, quote: Quote<'_>) -> String {
        let unique = if is_set(&index.options, "unique") {
            "UNIQUE "
        } else {
            ""
        };
        let kind = match index.kind.as_str() {
            "" | "tree" => String::new(),
            kind => format!("USING {} ", kind.to_uppercase()),
        };
        format!(
            "CREATE {unique}INDEX {} ON {} {kind}({}){};",
            quote(&index.name),
            quote(&self.name),
            index.list(quote, false),
            index.with()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_means_one_table_whatever_others_differ_from_it_in_case() {
        let found = |name| {
            let row = |own: &str| vec![Some("7".to_owned()), Some(own.to_owned())];
            let tables = read(name, |sql| match sql.contains("_pico_index") {
                true => Ok(Vec::new()),
                false => Ok(["ITEM", "item", "Item", "Ärger"].map(row).to_vec()),
            });
            Vec::from_iter(tables.unwrap().into_iter().map(|table| table.name)).join(" ")
        };
        assert_eq!(
            ["item", "Item", "iTem", "ärger", "other"].map(found),
            ["item", "Item", "item", "Ärger", ""]
        );
    }

    /// The documents are those of Picodata 26.2.
    #[test]
    fn a_table_is_created_with_all_that_the_catalogue_has() {
        let format = r#"[{"name":"id","field_type":"integer","is_nullable":false},
            {"name":"bucket_id","field_type":"unsigned"},{"name":"a","field_type":"text[]","is_nullable":true}]"#;
        let cold = r#"{"ShardedImplicitly":[["id"],"murmur3","cold"]}"#;
        let key =
            r#"[["bucket_id","unsigned",null,false,null],["id","integer",null,false,null,"desc"]]"#;
        let vinyl = r#"[{"unique":true},{"bloom_fpr":[1,[2,28]]},{"run_size_ratio":[1,[1,3,92]]},{"page_size":4096}]"#;
        let create = |engine, options| {
            let tables = read("t", |sql| {
                let rows = match sql.contains("_pico_index") {
                    true => vec![
                        ["7", "1", "i", "tree", key, "[]"],
                        ["7", "0", "k", "tree", key, vinyl],
                    ],
                    false => vec![["7", "t", format, cold, engine, options]],
                };
                let texts = |row: [&str; 6]| row.map(|text| Some(text.to_owned())).to_vec();
                Ok(rows.into_iter().map(texts).collect())
            });
            tables.unwrap()[0].statements(&str::to_owned).join("\n")
        };
        assert_eq!(
            create("vinyl", r#"[{"pk_contains_bucket_id":[true]}]"#),
            "CREATE TABLE t (\n  id INTEGER NOT NULL,\n  a TEXT[],\n  PRIMARY KEY (bucket_id, id DESC)\n) USING VINYL \
             WITH (bloom_fpr = 0.01, run_size_ratio = 3.5, page_size = 4096) DISTRIBUTED BY (id) IN TIER cold;\n\
             CREATE INDEX i ON t (id DESC);"
        );
        assert!(create("memtx", r#"[{"unlogged":[true]}]"#).starts_with("CREATE UNLOGGED TABLE t"));
    }
}
