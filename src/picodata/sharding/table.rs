//! The distribution key of a table, with everything that its buckets are computed from.

use std::sync::Arc;

use serde_json::Value as Json;

use crate::error::{Error, ErrorKind, Result};
use crate::picodata::sharding::hash::{DoubleForm, KeyType, bucket_id_of};
use crate::picodata::sharding::{parse_json, unexpected};
use crate::pool::capabilities::TableSharding;
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// How the rows of a table are distributed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Distribution {
    /// Every instance has all rows.
    Global,
    /// By the hash of some columns.
    Sharded(HashKey),
    /// By a column that contains the number of the bucket itself.
    ByField { field: String, tier: Arc<str> },
}

/// The columns by which the rows of a table are distributed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HashKey {
    tier: Arc<str>,
    fields: Vec<KeyField>,
}

/// One column of a sharding key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KeyField {
    pub(crate) name: String,
    pub(crate) key_type: KeyType,
}

impl Distribution {
    /// Parses the columns `distribution` and `format` of the table's row in `_pico_table`, both JSON texts.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Protocol`] if they do not have the known structure. [`ErrorKind::Unsupported`] if this
    /// version does not know the hash function, the kind of distribution, or the type of a column.
    pub(crate) fn parse(table: &str, distribution: &str, format: &str) -> Result<Self> {
        let distribution = parse_json(distribution, "distribution of a table")?;
        let wrong = || {
            unexpected(
                "distribution of a table",
                &format!("({table:?}) that is not understood"),
            )
        };
        // A variant without content is a string, or an object with an empty content.
        let (kind, content) = match &distribution {
            Json::String(kind) => (kind, &Json::Null),
            Json::Object(object) if object.len() == 1 => object.iter().next().ok_or_else(wrong)?,
            _ => return Err(wrong()),
        };
        let text = |index| {
            content
                .get(index)
                .and_then(Json::as_str)
                .filter(|text: &&str| !text.is_empty())
                .ok_or_else(wrong)
        };
        match kind.as_str() {
            "Global" => Ok(Distribution::Global),
            "ShardedImplicitly" => {
                let function = text(1)?;
                if function != "murmur3" {
                    return Err(unsupported(format!(
                        "the table {table:?} is sharded by the function {function:?}; only murmur3 is supported"
                    )));
                }
                let names = content
                    .get(0)
                    .and_then(Json::as_array)
                    .filter(|names| !names.is_empty())
                    .ok_or_else(wrong)?;
                let format = parse_json(format, "format of a table")?;
                let fields = names
                    .iter()
                    .map(|name| KeyField::find(name.as_str().ok_or_else(wrong)?, &format, table))
                    .collect::<Result<_>>()?;
                Ok(Distribution::Sharded(HashKey {
                    tier: text(2)?.into(),
                    fields,
                }))
            }
            "ShardedByField" => Ok(Distribution::ByField {
                field: text(0)?.to_owned(),
                tier: text(1)?.into(),
            }),
            other => Err(unsupported(format!(
                "the table {table:?} is distributed as {other:?}, which is not known"
            ))),
        }
    }
}

fn unsupported(message: String) -> Error {
    Error::new(ErrorKind::Unsupported, message)
}

fn misuse(message: String) -> Error {
    Error::new(ErrorKind::Misuse, message)
}

impl KeyField {
    /// Returns the column `name`, with its type from a table's format.
    fn find(name: &str, format: &Json, table: &str) -> Result<Self> {
        let described = format
            .as_array()
            .into_iter()
            .flatten()
            .find(|field| field.get("name").and_then(Json::as_str) == Some(name))
            .and_then(|field| field.get("field_type"))
            .and_then(Json::as_str)
            .ok_or_else(|| {
                let fault = format!("({table:?}) that does not describe its column {name:?}");
                unexpected("format of a table", &fault)
            })?;
        let key_type = KeyType::from_name(described).ok_or_else(|| {
            unsupported(format!(
                "the table {table:?} is sharded by its column {name:?} of the type {described:?}, \
                 whose hash is not known"
            ))
        })?;
        Ok(KeyField {
            name: name.to_owned(),
            key_type,
        })
    }
}

impl HashKey {
    /// Returns the bucket of a row with these values in the columns of the key.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if the number of values is not that of the columns.
    /// Otherwise those of [`bucket_id_of`].
    pub(crate) fn bucket_id(
        &self,
        values: &[ValueRef<'_>],
        bucket_count: u64,
        doubles: DoubleForm,
    ) -> Result<u64> {
        if values.len() != self.fields.len() {
            let names: Vec<_> = self.fields.iter().map(|field| &*field.name).collect();
            return Err(misuse(format!(
                "the sharding key has {} columns ({}), but was given {}",
                names.len(),
                names.join(", "),
                values.len()
            )));
        }
        let typed = values
            .iter()
            .zip(&self.fields)
            .map(|(value, field)| (*value, field.key_type));
        let what = |index: usize| match self.fields.get(index) {
            Some(field) => format!("the column {:?} of the sharding key", field.name),
            None => "the sharding key".to_owned(),
        };
        bucket_id_of(typed, bucket_count, doubles, what)
    }
}

/// How the rows of one table are distributed over the buckets of its tier. It is immutable; each
/// reading creates a new one.
#[derive(Debug)]
pub(crate) struct TableKey {
    table: Arc<str>,
    tier: Arc<str>,
    columns: Vec<String>,
    /// `None` if the only column contains the number of the bucket.
    hashed: Option<HashKey>,
    doubles: DoubleForm,
    bucket_count: u64,
}

impl TableKey {
    /// `count_buckets` returns the number of buckets of a tier.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Unsupported`] if the table is not sharded, and those of `count_buckets`.
    pub(super) fn new(
        table: &str,
        distribution: Distribution,
        doubles: DoubleForm,
        count_buckets: impl FnOnce(&Arc<str>) -> Result<u64>,
    ) -> Result<Self> {
        let (tier, columns, hashed) = match distribution {
            Distribution::Global => {
                return Err(unsupported(format!(
                    "the table {table:?} is global: every instance has all of its rows, and there is no sharding key"
                )));
            }
            Distribution::Sharded(key) => {
                let names = key.fields.iter().map(|field| field.name.clone());
                (Arc::clone(&key.tier), names.collect(), Some(key))
            }
            Distribution::ByField { field, tier } => (tier, vec![field], None),
        };
        Ok(TableKey {
            table: table.into(),
            bucket_count: count_buckets(&tier)?,
            tier,
            columns,
            hashed,
            doubles,
        })
    }

    fn bucket_of(&self, values: &[ValueRef<'_>]) -> Result<u64> {
        if let Some(key) = &self.hashed {
            return key.bucket_id(values, self.bucket_count, self.doubles);
        }
        match values {
            [ValueRef::Int(number)] => u64::try_from(*number)
                .ok()
                .filter(|number| (1..=self.bucket_count).contains(number))
                .ok_or_else(|| {
                    self.no_bucket(&format!(
                        "{number}, but the buckets are numbered from 1 to {}",
                        self.bucket_count
                    ))
                }),
            [other] => Err(self.no_bucket(&format!("a {}, not an integer", other.type_name()))),
            _ => Err(misuse(format!(
                "the sharding key has 1 column ({}), but was given {}",
                self.columns.join(", "),
                values.len()
            ))),
        }
    }

    fn no_bucket(&self, what: &str) -> Error {
        let column = self.columns.first().map_or("", String::as_str);
        Error::new(
            ErrorKind::Conversion,
            format!(
                "the column {column:?} holds the number of the bucket, and its value is {what}"
            ),
        )
    }

    /// Puts values in the order of the columns, by their names, with or without a prefix.
    fn in_order<'v>(&self, named: &[(&str, ValueRef<'v>)]) -> Result<Vec<ValueRef<'v>>> {
        let mut values = vec![None; self.columns.len()];
        for (name, value) in named {
            let bare = name.trim_start_matches([':', '@', '$']);
            let index = self.columns.iter().position(|column| *column == bare);
            let place = index.and_then(|index| values.get_mut(index));
            let place = place.ok_or_else(|| {
                misuse(format!(
                    "the sharding key has no column {bare:?}; it has {}",
                    self.columns.join(", ")
                ))
            })?;
            if place.replace(*value).is_some() {
                return Err(misuse(format!(
                    "the column {bare:?} of the sharding key was given twice"
                )));
            }
        }
        let all = values.into_iter().zip(&self.columns);
        all.map(|(value, column)| {
            value.ok_or_else(|| {
                misuse(format!(
                    "the column {column:?} of the sharding key was not given"
                ))
            })
        })
        .collect()
    }
}

impl TableSharding for TableKey {
    fn table(&self) -> &str {
        &self.table
    }

    fn tier(&self) -> &str {
        &self.tier
    }

    fn columns(&self) -> &[String] {
        &self.columns
    }

    fn bucket(&self, params: ParamsRef<'_>) -> Result<u64> {
        let bucket = match params {
            ParamsRef::Positional(values) => self.bucket_of(values),
            ParamsRef::Named(named) => self.bucket_of(&self.in_order(named)?),
        };
        bucket.map_err(|error| error.context(format_args!("the table {:?}", self.table)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FORMAT: &str = r#"[
        {"name": "id", "field_type": "integer", "is_nullable": false},
        {"name": "bucket_id", "field_type": "unsigned", "is_nullable": false},
        {"name": "code", "field_type": "string", "is_nullable": false},
        {"name": "extra", "field_type": "map", "is_nullable": true}
    ]"#;

    #[test]
    fn the_key_of_a_table_is_read() {
        let distribution = r#"{"ShardedImplicitly": [["id", "code"], "murmur3", "hot"]}"#;
        let Distribution::Sharded(key) =
            Distribution::parse("orders", distribution, FORMAT).unwrap()
        else {
            panic!("not sharded");
        };
        assert_eq!(&*key.tier, "hot");
        let fields: Vec<_> = key.fields.iter().map(|f| (&*f.name, f.key_type)).collect();
        assert_eq!(fields, [("id", KeyType::Integer), ("code", KeyType::Text)]);
        // A row of the test vectors.
        let bucket = key.bucket_id(
            &[ValueRef::Int(502_013), ValueRef::Text("bycayxybzxya")],
            3000,
            DoubleForm::default(),
        );
        assert_eq!(bucket.unwrap(), 1921);
        let error = key
            .bucket_id(&[ValueRef::Int(1)], 3000, DoubleForm::default())
            .unwrap_err();
        assert_eq!(
            error.message(),
            "the sharding key has 2 columns (id, code), but was given 1"
        );
    }

    #[test]
    fn global_tables_are_distinguished_from_sharded_ones() {
        for global in [r#""Global""#, r#"{"Global": null}"#, r#"{"Global": []}"#] {
            let distribution = Distribution::parse("t", global, FORMAT).unwrap();
            assert_eq!(distribution, Distribution::Global);
        }
        let by_field = r#"{"ShardedByField": ["bucket_id", "default"]}"#;
        assert_eq!(
            Distribution::parse("t", by_field, FORMAT).unwrap(),
            Distribution::ByField {
                field: "bucket_id".into(),
                tier: "default".into()
            }
        );
    }

    #[test]
    fn an_unreadable_distribution_is_reported() {
        for (distribution, format, kind, part) in [
            ("", FORMAT, ErrorKind::Protocol, "not json"),
            ("[]", FORMAT, ErrorKind::Protocol, "\"t\""),
            ("{}", FORMAT, ErrorKind::Protocol, "\"t\""),
            (r#""Wild""#, FORMAT, ErrorKind::Unsupported, "Wild"),
            (
                r#"{"ShardedImplicitly": 1}"#,
                FORMAT,
                ErrorKind::Protocol,
                "\"t\"",
            ),
            (
                r#"{"ShardedImplicitly": [[], "murmur3", "d"]}"#,
                FORMAT,
                ErrorKind::Protocol,
                "\"t\"",
            ),
            (
                r#"{"ShardedImplicitly": [["id"], "md5", "d"]}"#,
                FORMAT,
                ErrorKind::Unsupported,
                "md5",
            ),
            (
                r#"{"ShardedImplicitly": [["id"], "murmur3"]}"#,
                FORMAT,
                ErrorKind::Protocol,
                "\"t\"",
            ),
            (
                r#"{"ShardedImplicitly": [["none"], "murmur3", "d"]}"#,
                FORMAT,
                ErrorKind::Protocol,
                "\"none\"",
            ),
            (
                r#"{"ShardedImplicitly": [["extra"], "murmur3", "d"]}"#,
                FORMAT,
                ErrorKind::Unsupported,
                "\"map\"",
            ),
            (
                r#"{"ShardedImplicitly": [["id"], "murmur3", "d"]}"#,
                "{",
                ErrorKind::Protocol,
                "format",
            ),
        ] {
            let error = Distribution::parse("t", distribution, format).unwrap_err();
            assert_eq!(error.kind(), kind, "{distribution}: {error}");
            assert!(error.message().contains(part), "{distribution}: {error}");
        }
    }

    fn key(distribution: &str) -> Result<TableKey> {
        let distribution = Distribution::parse("t", distribution, FORMAT)?;
        TableKey::new("t", distribution, DoubleForm::default(), |_| Ok(3000))
    }

    #[test]
    fn names_and_positions_give_the_same_bucket() {
        let key = key(r#"{"ShardedImplicitly": [["id", "code"], "murmur3", "hot"]}"#).unwrap();
        assert_eq!((key.table(), key.tier()), ("t", "hot"));
        assert_eq!(key.columns(), ["id", "code"]);
        let values = [ValueRef::Int(12386), ValueRef::Text("ayxyzzb")];
        assert_eq!(key.bucket(ParamsRef::Positional(&values)).unwrap(), 31);
        for names in [["id", "code"], [":id", "$code"]] {
            let named = [(names[1], values[1]), (names[0], values[0])];
            assert_eq!(key.bucket(ParamsRef::Named(&named)).unwrap(), 31);
        }
    }

    #[test]
    fn a_wrong_key_is_refused_by_its_column() {
        let key = key(r#"{"ShardedImplicitly": [["id", "code"], "murmur3", "hot"]}"#).unwrap();
        let (one, text) = (ValueRef::Int(1), ValueRef::Text("x"));
        let table: [(ParamsRef<'_>, ErrorKind, &str); 7] = [
            (
                ParamsRef::Positional(&[one]),
                ErrorKind::Misuse,
                "(id, code), but was given 1",
            ),
            (
                ParamsRef::Positional(&[one, one]),
                ErrorKind::Conversion,
                "the column \"code\"",
            ),
            (
                ParamsRef::Positional(&[text, text]),
                ErrorKind::Conversion,
                "the column \"id\"",
            ),
            (
                ParamsRef::Named(&[("id", one)]),
                ErrorKind::Misuse,
                "\"code\" of the sharding key was not",
            ),
            (
                ParamsRef::Named(&[("id", one), ("name", one), ("code", text)]),
                ErrorKind::Misuse,
                "no column \"name\"",
            ),
            (
                ParamsRef::Named(&[("id", one), ("@id", one), ("code", text)]),
                ErrorKind::Misuse,
                "\"id\" of the sharding key was given twice",
            ),
            (
                ParamsRef::Named(&[("id", text), ("code", text)]),
                ErrorKind::Conversion,
                "the column \"id\"",
            ),
        ];
        for (params, kind, part) in table {
            let error = key.bucket(params).unwrap_err();
            assert_eq!(error.kind(), kind, "{error}");
            assert!(error.message().contains(part), "{part}: {error}");
        }
    }

    #[test]
    fn a_column_may_hold_the_bucket_itself() {
        let key = key(r#"{"ShardedByField": ["id", "hot"]}"#).unwrap();
        assert_eq!((key.tier(), key.columns()), ("hot", &["id".to_owned()][..]));
        let bucket = |value| key.bucket(ParamsRef::Positional(&[value]));
        assert_eq!(bucket(ValueRef::Int(3000)).unwrap(), 3000);
        for wrong in [ValueRef::Int(0), ValueRef::Int(3001), ValueRef::Text("1")] {
            let error = bucket(wrong).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Conversion);
            assert!(error.message().contains("the column \"id\""), "{error}");
        }
        let error = key.bucket(ParamsRef::Positional(&[])).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Misuse);
        let error = self::key(r#"{"Global": null}"#).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported);
    }

    /// The sessions send decimal numbers in plain digits, also while no topology is read.
    #[test]
    fn a_decimal_number_has_the_bucket_of_its_plain_digits() {
        let format = r#"[{"name": "id", "field_type": "decimal", "is_nullable": false}]"#;
        let distribution = r#"{"ShardedImplicitly": [["id"], "murmur3", "hot"]}"#;
        let distribution = Distribution::parse("t", distribution, format).unwrap();
        let key = TableKey::new("t", distribution, DoubleForm::default(), |_| Ok(3000)).unwrap();
        let bucket = |text| {
            let values = [ValueRef::Decimal(text)];
            key.bucket(ParamsRef::Positional(&values)).unwrap()
        };
        assert_eq!(bucket("1E+2"), bucket("100"));
    }
}
