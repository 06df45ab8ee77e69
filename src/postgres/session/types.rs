//! The types that are defined on the server. A session looks them up when a statement returns columns of them.
//!
//! A statement of a batch that was not prepared describes its columns only after the whole batch was sent, so the
//! response to a look-up then arrives after those to the rest of the batch.

use std::collections::HashMap;

use postgres_types::{Kind, Type};

use crate::error::{Error, ErrorKind, Result};
use crate::net::call::Call;
use crate::pool::driver::NextRow;
use crate::postgres::error::{Cause, Failure};
use crate::postgres::message::Described;
use crate::postgres::response::Progress;
use crate::postgres::response::rows::RowReader;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{RowShape, form_of_text};
use crate::postgres::value::array::with_delimiter;
use crate::postgres::value::decode::Form;
use crate::sql::{Facts, Text};
use crate::value::convert::FromRow;
use crate::value::row::Row;

/// The most levels of domains and arrays over one another: more than are ever used, and an end to a cycle.
const MAX_DEPTH: usize = 16;

/// The types that a session has looked up, by OID.
pub(crate) type Types = HashMap<u32, Type>;

impl PostgresSession {
    /// Returns the shape of the rows of a text that was not prepared, from the description in its response. If a type
    /// has to be looked up, first receives the outstanding responses of the batch, and keeps them in memory.
    ///
    /// # Errors
    ///
    /// [`Cause::Unsendable`] if a type cannot be looked up any more, since that does not change
    /// the statement's outcome.
    pub(crate) fn shape_of(
        &mut self,
        columns: Vec<Described>,
        call: &Call<'_>,
    ) -> Result<RowShape, Failure> {
        self.learn_types(columns.iter().map(|column| column.oid), call)?;
        let columns = columns.into_iter().map(|column| {
            let kind = self.type_of(column.oid);
            let form = form_of_text(&kind, self.options.server);
            (column, kind, form)
        });
        Ok(columns.collect())
    }

    /// Returns what is known of a type.
    pub(crate) fn type_of(&self, oid: u32) -> Type {
        let known = Type::from_oid(oid).or_else(|| self.types.get(&oid).cloned());
        // In an error, a name with this schema is written alone.
        known.unwrap_or_else(|| Type::new(oid.to_string(), oid, Kind::Simple, "public".into()))
    }

    pub(crate) fn knows_type(&self, oid: u32) -> bool {
        Type::from_oid(oid).is_some() || self.types.contains_key(&oid)
    }

    /// Looks up those of the types that are not known yet.
    pub(crate) fn learn_types(
        &mut self,
        oids: impl Iterator<Item = u32>,
        call: &Call<'_>,
    ) -> Result<(), Failure> {
        let new: Vec<u32> = oids.filter(|oid| !self.knows_type(*oid)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let aside = self.channel.set_aside(call).map_err(Failure::waiting)?;
        let mut learned: Result<(), Failure> = Ok(());
        // In a transaction that has failed by now, the server runs no query.
        if !aside.has_failed() {
            learned = new.into_iter().try_for_each(|oid| {
                if let Some(known) = self.look_up_type(oid, MAX_DEPTH, call)? {
                    self.types.insert(oid, known);
                }
                Ok(())
            });
        }
        if let Err(failure) = &learned {
            self.abandon(failure);
        }
        self.channel.put_back(aside);
        learned
    }

    /// Looks up a type, and the types that it refers to, up to `depth` levels deep.
    fn look_up_type(
        &mut self,
        oid: u32,
        depth: usize,
        call: &Call<'_>,
    ) -> Result<Option<Type>, Failure> {
        if let Some(kind) = Type::from_oid(oid) {
            return Ok(Some(kind));
        }
        if depth == 0 {
            return Ok(None);
        }
        // The columns of its base type and of its element type are 0 if there is none.
        let sql = format!(
            "SELECT t.typname, n.nspname, t.typtype, t.typbasetype, t.typelem, t.typdelim \
             FROM pg_catalog.pg_type AS t, pg_catalog.pg_namespace AS n \
             WHERE t.oid = {oid} AND n.oid = t.typnamespace"
        );
        let found =
            self.catalogue::<(String, String, String, String, String, String)>(oid, &sql, call)?;
        let Some((name, schema, kind, base, element, delimiter)) = found.into_iter().next() else {
            return Ok(None);
        };
        let number = |text: &str| text.parse().ok().filter(|number| *number != 0);
        // Only a domain has a base type, and only an array has an element type.
        let kind = if let Some(base) = number(&base) {
            self.look_up_type(base, depth - 1, call)?.map(Kind::Domain)
        } else if let Some(element) = number(&element) {
            let element = self.look_up_type(element, depth - 1, call)?;
            element.map(Kind::Array)
        } else {
            self.parts(oid, &kind, depth, call)?
        };
        let kind = kind.unwrap_or(Kind::Simple);
        let name = match kind {
            Kind::Array(_) => with_delimiter(name, &delimiter),
            _ => name,
        };
        Ok(Some(Type::new(name, oid, kind, schema)))
    }

    /// Returns the labels of an enum, the fields of a composite or the subtype of a range, which values that encode
    /// themselves check. Returns `None` for any other type.
    fn parts(
        &mut self,
        oid: u32,
        kind: &str,
        depth: usize,
        call: &Call<'_>,
    ) -> Result<Option<Kind>, Failure> {
        Ok(match kind {
            // Nothing else checks more than that its values are texts.
            _ if !cfg!(feature = "postgres") => (kind == "e").then(|| Kind::Enum(Vec::new())),
            "e" => {
                let sql = format!(
                    "SELECT e.enumlabel FROM pg_catalog.pg_enum AS e WHERE e.enumtypid = {oid} ORDER BY e.enumsortorder"
                );
                Some(Kind::Enum(self.catalogue(oid, &sql, call)?))
            }
            "c" => {
                let sql = format!(
                    "SELECT a.attname, a.atttypid FROM pg_catalog.pg_attribute AS a, pg_catalog.pg_type AS t \
                     WHERE t.oid = {oid} AND a.attrelid = t.typrelid AND a.attnum > 0 AND NOT a.attisdropped \
                     ORDER BY a.attnum"
                );
                let mut fields = Vec::new();
                for (name, kind) in self.catalogue::<(String, String)>(oid, &sql, call)? {
                    let number = kind.parse().unwrap_or_default();
                    let known = self.look_up_type(number, depth - 1, call)?;
                    let kind = known.unwrap_or_else(|| self.type_of(number));
                    fields.push(postgres_types::Field::new(name, kind));
                }
                Some(Kind::Composite(fields))
            }
            "r" => {
                let sql = format!(
                    "SELECT r.rngsubtype FROM pg_catalog.pg_range AS r WHERE r.rngtypid = {oid}"
                );
                let subtype = self.catalogue::<String>(oid, &sql, call)?.pop();
                match subtype.and_then(|number| number.parse().ok()) {
                    Some(number) => self.look_up_type(number, depth - 1, call)?.map(Kind::Range),
                    None => None,
                }
            }
            _ => None,
        })
    }

    /// Returns the rows of a query about the type `oid`, whose columns are all texts.
    fn catalogue<T>(&mut self, oid: u32, sql: &str, call: &Call<'_>) -> Result<Vec<T>, Failure>
    where
        T: for<'r> FromRow<'r>,
    {
        let unknown = |source: Error| {
            let text = format!("the type {oid} of a column cannot be looked up");
            Failure::unsendable(Error::new(ErrorKind::Unsupported, text).with_source(source))
        };
        // The statement itself has run; only its column cannot be read.
        let of_answer = |failure: Failure| match failure.cause {
            Cause::Answered => unknown(failure.error),
            _ => failure,
        };
        let mut response = self.send_text(sql)?;
        let first = response.next(&mut self.channel, call).map_err(of_answer)?;
        if !matches!(first, Progress::Row(_)) {
            return Ok(Vec::new());
        }
        let columns = std::mem::take(&mut response.columns);
        let shape = columns
            .into_iter()
            .map(|column| (column, Type::TEXT, Form::Text));
        let kind = self
            .kind_of(&Text::known(sql, Facts::QUERY))
            .map_err(Failure::unsendable)?;
        let mut rows = RowReader::default();
        rows.begin(shape.collect(), response, &kind);
        let mut found = Vec::new();
        loop {
            match rows.next(&mut self.channel).map_err(of_answer)? {
                NextRow::Row => {
                    let row = Row::new(&rows.shape.columns, &rows.cells, rows.data(&self.channel));
                    found.push(row.read());
                }
                NextRow::End => break,
                NextRow::Wait => {
                    if let Some(response) = &mut rows.response {
                        let waited = response.wait(&mut self.channel, call);
                        waited.map_err(of_answer)?;
                    }
                }
            }
        }
        let found: Result<Vec<T>> = found.into_iter().collect();
        found.map_err(unknown)
    }
}
