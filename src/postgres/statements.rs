//! The statement that the server has prepared from a text.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use postgres_types::Type;

use crate::error::{Error, ErrorKind, Result};
#[cfg(feature = "postgres")]
use crate::pool::capabilities::OwnParams;
use crate::postgres::channel::Requests;
use crate::postgres::kind::Kind;
use crate::postgres::message::{self, Described, Template};
use crate::postgres::narrow_params::NarrowParams;
use crate::postgres::options::ConnectOptions;
use crate::postgres::own_types::{Declared, OwnTypes};
use crate::postgres::picodata::hazards;
use crate::postgres::picodata::needs::Spread;
use crate::postgres::response::{Response, TO_PREPARED, TO_TEXT};
use crate::postgres::server::Server;
use crate::postgres::settings::Settings;
use crate::postgres::unnoticed::Prelude;
use crate::postgres::value::check::Checks;
use crate::postgres::value::decode::Form;
use crate::postgres::value::encode::{BINARY, TEXT, base, check_doubles, is_decimal_text};
use crate::sql::statement_cache::Cached;
use crate::sql::{self, Dialect, ParameterList, Placeholders, Rewritten, Text};
use crate::value::ValueRef;
use crate::value::params::{ParamsRef, by_position, check_count};
use crate::value::row::Columns;

/// The number of characters by which a running query is recognised. The server shows at least 99 bytes of it.
const RECOGNISED_BY: usize = 24;

/// A statement whose parameters and columns the server has described. The server keeps it for this
/// session if it has a name.
pub(crate) struct Prepared {
    /// `None` if the statement is parsed again each time it is run.
    pub(crate) name: Option<Box<str>>,
    /// The name of its [witness](crate::postgres::unnoticed).
    pub(crate) witness: Option<Box<str>>,
    /// Whether the server keeps it, and it may name a table.
    may_be_hidden: bool,
    /// Whether it asks for a number that an earlier statement has taken from a sequence.
    pub(crate) recalls_number: bool,
    /// The types of its parameters.
    pub(crate) params: Box<[Type]>,
    checks: Checks,
    /// See [`Typing::stored_doubles`].
    stored_doubles: Box<[usize]>,
    /// Whether its text was [changed](crate::postgres::picodata::amend) for Picodata, or has declared types.
    pub(crate) is_amended: bool,
    /// The messages that run it.
    pub(crate) template: Template,
    pub(crate) shape: RowShape,
    pub(crate) kind: Kind,
    /// The tier of its sharded tables, if Picodata has named one.
    pub(crate) tier: Option<Arc<str>>,
    /// If it explains a write of Picodata, which of the written columns are integers, once that was asked.
    pub(crate) integer_columns: OnceLock<Box<[bool]>>,
    /// The server that has prepared it.
    pub(crate) server: Server,
    /// The names of the parameters, if the text has them.
    names: Option<ParameterList>,
    /// Whether the batch that ran it last was answered quickly.
    pub(crate) is_quick: AtomicBool,
    pub(crate) spread: Spread,
    /// See `session/trust`.
    pub(crate) trust: AtomicU64,
    pub(crate) naming: u64,
    pub(crate) level: u64,
    pub(crate) opaque: u64,
    /// How often its text has run at least, also by the statements that it has replaced.
    pub(crate) runs: AtomicU64,
    /// Whether it has a literal such as `'now'`, which holds for one transaction.
    pub(crate) names_present: bool,
    /// The settings with which the server has read the times among its literals, if it may have any.
    pub(crate) time_style: Option<u64>,
    /// The start of its text, if it is a query that need not run for rows which are not read.
    pub(crate) plain_read: Option<Arc<str>>,
    /// The parameters whose type may drop a part of a value.
    pub(crate) narrow: NarrowParams,
    /// Which values need their own types, if it is the first statement of its text; and the types that it has declared.
    pub(crate) own_types: OwnTypes,
    declared: Box<[Declared]>,
    /// See [`Typing::is_for_fractions`]. Values that encode themselves cannot be told apart.
    #[cfg(feature = "postgres")]
    is_for_fractions: bool,
}

impl Cached for Arc<Prepared> {
    fn is_preparable(&self) -> bool {
        self.kind.preparable
    }
}

/// The parameters that a statement is run with.
#[derive(Clone, Copy)]
pub(crate) enum StatementParams<'a> {
    Values(ParamsRef<'a>),
    #[cfg(feature = "postgres")]
    Own(OwnParams<'a>),
}

impl<'a> StatementParams<'a> {
    /// Returns the values, for finding out whether they have names. Values that encode themselves have none.
    pub(crate) fn values(self) -> ParamsRef<'a> {
        match self {
            StatementParams::Values(params) => params,
            #[cfg(feature = "postgres")]
            StatementParams::Own(_) => ParamsRef::Positional(&[]),
        }
    }
}

/// The columns of a result set, and how each is decoded.
#[derive(Debug, Clone, Default)]
pub(crate) struct RowShape {
    pub(crate) columns: Columns,
    pub(crate) forms: Arc<[Form]>,
}

impl FromIterator<(Described, Type, Form)> for RowShape {
    fn from_iter<I: IntoIterator<Item = (Described, Type, Form)>>(columns: I) -> Self {
        let read =
            |(column, kind, form): (Described, Type, Form)| (column.column(&kind, form), form);
        let (columns, forms): (Vec<_>, Vec<_>) = columns.into_iter().map(read).unzip();
        RowShape {
            columns: columns.into_iter().collect(),
            forms: forms.into(),
        }
    }
}

#[cfg(feature = "postgres")]
impl RowShape {
    /// Returns the same columns, to be read as the bytes that the server has sent.
    pub(crate) fn as_sent(&self) -> Self {
        RowShape {
            columns: self.columns.clone(),
            forms: self.forms.iter().map(|_| Form::Blob).collect(),
        }
    }
}

/// Returns how to decode the values of a column, and the format code to request for them: binary if the side that
/// decodes them knows the binary form, else text. That is this library, unless a caller has listed its `binary_types`.
fn asked_for(kind: &Type, server: Server, binary_types: Option<&[u32]>) -> (Form, i16) {
    let form = match binary_types.filter(|_| server == Server::Postgres) {
        Some(types) if types.contains(&kind.oid()) => Form::of(kind).or(Some(Form::Blob)),
        Some(_) => None,
        None => Form::of(kind).filter(|_| !is_decimal_text(kind, server)),
    };
    form.map_or_else(|| (Form::of_text(kind), TEXT), |form| (form, BINARY))
}

/// Returns the format code to request for the columns of a text that was not described yet. PostgreSQL returns a
/// value of any type as text; Picodata only has types that can be read in binary.
pub(crate) fn format_of_text(server: Server) -> i16 {
    match server {
        Server::Picodata => BINARY,
        Server::Postgres => TEXT,
    }
}

/// Returns how to decode the values of a column that was requested in the format above.
pub(crate) fn form_of_text(kind: &Type, server: Server) -> Form {
    match Form::of(kind) {
        Some(form) if format_of_text(server) == BINARY => form,
        _ => Form::of_text(kind),
    }
}

/// An SQL text to be described.
#[derive(Clone)]
pub(crate) struct ToDescribe<'a> {
    /// The text as the caller wrote it.
    pub(crate) sql: &'a str,
    /// The text as it is sent to the server.
    pub(crate) text: Cow<'a, str>,
    /// The names of its parameters, if the text has them.
    pub(crate) names: Option<ParameterList>,
    pub(crate) kind: Kind,
    /// The name under which it is prepared, if any.
    pub(crate) name: Option<Box<str>>,
    pub(crate) typing: Typing,
}

/// How the parameters of a text get their types. By default, the server derives all.
#[derive(Clone, Default)]
pub(crate) struct Typing {
    pub(crate) declared: Vec<Declared>,
    /// The types that are sent in place of some of those: the types of the columns that times end up at.
    pub(crate) fitted: Vec<Declared>,
    /// The rule for later values, unless that depends on the derived types.
    pub(crate) rule: Option<OwnTypes>,
    /// The key in the cache, if that is not the text.
    pub(crate) key: Option<String>,
    /// Whether a savepoint around the description is only released, so that its locks and its error stay.
    pub(crate) releases: bool,
    /// Whether Picodata would cut the fractions off later values if it ran with a whole double.
    pub(crate) is_for_fractions: bool,
    /// The indexes of the parameters that have another type, but that Picodata stores as doubles.
    pub(crate) stored_doubles: Vec<usize>,
    pub(crate) is_amended: bool,
}

impl Prepared {
    /// Creates the statement of a text, given the types of its parameters, and its columns with theirs.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`] if there are more parameters or columns than a message can count.
    pub(crate) fn new(
        asked: ToDescribe<'_>,
        params: Box<[Type]>,
        columns: Vec<(Described, Type)>,
        options: &ConnectOptions,
    ) -> Result<Self> {
        let server = options.server;
        let mut formats = Vec::with_capacity(columns.len());
        let shape = columns.into_iter().map(|(column, kind)| {
            let (form, format) = asked_for(&kind, server, options.binary_types.as_deref());
            formats.push(format);
            (column, kind, form)
        });
        let shape = shape.collect();
        if formats.iter().all(|format| *format == BINARY) {
            formats = vec![BINARY];
        }
        let name = asked.name.as_deref();
        Ok(Prepared {
            shape,
            server,
            template: Template::new(name, &asked.text, server, params.iter(), &formats)?,
            witness: None,
            recalls_number: server == Server::Postgres && recalls_number(asked.sql),
            may_be_hidden: name.is_some()
                && !asked.kind.facts.is_own
                && (asked.kind.facts.verb.is_dml()
                    || ["from", "into", "update", "table"]
                        .iter()
                        .any(|word| sql::names(asked.sql, word))),
            name: asked.name,
            checks: match asked.kind.facts.is_own || params.is_empty() {
                true => Checks::default(),
                false => Checks::of(&asked.text, &params, server),
            },
            plain_read: plain_read(&asked.text, &asked.kind),
            narrow: NarrowParams::of(&asked.text, &params, options)
                .without(&asked.typing.declared, &asked.typing.fitted),
            own_types: (asked.typing.rule.unwrap_or_default()).with_derived(&params),
            is_amended: asked.typing.is_amended || !asked.typing.declared.is_empty(),
            declared: asked.typing.declared.into(),
            stored_doubles: asked.typing.stored_doubles.into(),
            #[cfg(feature = "postgres")]
            is_for_fractions: asked.typing.is_for_fractions,
            kind: Kind {
                uuids: (asked.kind.uuids).map(|uuids| uuids.with_types(&asked.text, &params)),
                ..asked.kind
            },
            params,
            tier: None,
            integer_columns: OnceLock::new(),
            names: asked.names,
            is_quick: AtomicBool::new(false),
            spread: Spread::default(),
            trust: AtomicU64::new(0),
            naming: 0,
            level: 0,
            opaque: 0,
            runs: AtomicU64::new(0),
            names_present: false,
            time_style: None,
        })
    }

    /// Writes the request that runs the statement with these parameters. Returns the pending response.
    pub(crate) fn request(
        &self,
        given: StatementParams<'_>,
        prelude: Option<Prelude>,
        requests: &mut Requests<'_>,
    ) -> Result<Response> {
        let prelude = self.write_prelude(prelude, requests.messages)?;
        match given {
            StatementParams::Values(params) => {
                let values = self.bind(params)?;
                let types = self.params.iter();
                (self.template).write(self.server, types, &values, requests.messages)?;
            }
            #[cfg(feature = "postgres")]
            StatementParams::Own(_) if self.is_for_fractions => {
                let text = "a Picodata block cannot insert a value of the postgres crate as a distribution key of the type \
                            double; use the methods of Connection";
                return Err(Error::new(ErrorKind::Unsupported, text));
            }
            #[cfg(feature = "postgres")]
            StatementParams::Own(values) => {
                check_count(self.params.len(), values.len())?;
                if let Some(uuids) = self.kind.uuids {
                    uuids.check_own(&self.params, values)?;
                    hazards::check_own_doubles(&self.stored_doubles, &self.params, values)?;
                }
                let name = self.name.as_deref().unwrap_or_default();
                let (types, out) = (&self.params, &mut *requests.messages);
                (self.template).write_own(name, self.server, types, values, out)?;
            }
        }
        let parts = match self.name {
            Some(_) => TO_PREPARED,
            None => TO_TEXT,
        };
        let has_witness = self.write_witness(requests.messages)?;
        let mut response = Response::new(parts, requests.end()).of(self.kind.evidence());
        (response.prelude, response.has_witness) = (prelude, has_witness);
        Ok(response)
    }

    /// Writes the command that is due before a Bind, and returns it, unless this statement needs none.
    #[inline]
    pub(crate) fn write_prelude(
        &self,
        due: Option<Prelude>,
        out: &mut Vec<u8>,
    ) -> Result<Option<Prelude>> {
        let prelude = due.filter(|_| self.may_be_hidden);
        prelude.map(|one| one.write(out).map(|()| one)).transpose()
    }

    /// Has the request at the end of `out` describe the witness. Returns false if there is none.
    #[inline]
    pub(crate) fn write_witness(&self, out: &mut Vec<u8>) -> Result<bool> {
        match &self.witness {
            Some(name) => message::describe_after_bind(name, out).map(|()| true),
            None => Ok(false),
        }
    }

    /// Writes the messages that run a named statement with these parameters.
    pub(crate) fn write(&self, params: ParamsRef<'_>, out: &mut Vec<u8>) -> Result<()> {
        let values = self.bind(params)?;
        let types = self.params.iter();
        (self.template).write(self.server, types, &values, out)
    }

    /// Checks the columns that the server has described in the response to an unnamed statement.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Database`] if they differ from those described before.
    pub(crate) fn check_columns(&self, columns: &[Described]) -> Result<()> {
        let known = |(index, column): (usize, &Described)| {
            self.shape.columns.type_number(index) == Some(column.oid)
        };
        if self.name.is_some()
            || columns.len() == self.shape.columns.len() && columns.iter().enumerate().all(known)
        {
            return Ok(());
        }
        Err(Error::new(
            ErrorKind::Database,
            "the types of the columns have changed while the statement was run, so its rows cannot be read",
        ))
    }

    /// Reports whether its parameters' types drop a part of one of these values; see [`NarrowParams`].
    #[inline]
    pub(crate) fn narrows(&self, params: ParamsRef<'_>, settings: &Settings) -> bool {
        !self.narrow.is_empty()
            && in_order(params, self.names.as_ref())
                .is_ok_and(|values| self.narrow.narrows(&values, settings))
    }

    /// Reports whether one of these values is a string that is read as another type, and that `is_safe` does not clear.
    pub(crate) fn parses(&self, params: ParamsRef<'_>, is_safe: fn(&str, &Type) -> bool) -> bool {
        let values = in_order(params, self.names.as_ref()).unwrap_or_default();
        values.iter().zip(&self.params).any(|(value, kind)| {
            matches!(value.untyped(), ValueRef::Text(text) if !is_safe(text, kind))
                && !matches!(*base(kind), Type::TEXT | Type::VARCHAR)
        })
    }

    /// Reports whether it has the types that these values need. Sending them reports what else is wrong.
    #[inline]
    pub(crate) fn serves(&self, params: ParamsRef<'_>) -> bool {
        self.own_types.is_empty() || self.has_types_for(params)
    }

    fn has_types_for(&self, params: ParamsRef<'_>) -> bool {
        if let (ParamsRef::Positional(values), []) = (params, &*self.declared) {
            return self.own_types.of(values).next().is_none();
        }
        let declared = self.declared.iter().copied();
        let Ok(values) = in_order(params, self.names.as_ref()) else {
            return true;
        };
        self.own_types.of(&values).eq(declared)
    }

    /// Returns the types to declare for these values.
    pub(crate) fn types_for(&self, params: ParamsRef<'_>) -> Vec<Declared> {
        let values = in_order(params, self.names.as_ref()).unwrap_or_default();
        self.own_types.of(&values).collect()
    }

    /// Returns the placeholder style of its text, given the configured style `option`.
    pub(crate) fn style(&self, option: Placeholders) -> Placeholders {
        match self.names {
            None => Placeholders::Native,
            Some(_) => allowing_names(option),
        }
    }

    /// Puts parameters in the order of the statement. Checks their number, and that the server will not
    /// take one for another value.
    fn bind<'p>(&self, params: ParamsRef<'p>) -> Result<Cow<'p, [ValueRef<'p>]>> {
        let values = in_order(params, self.names.as_ref())?;
        check_count(self.params.len(), values.len())?;
        self.checks.run(&values)?;
        let values = untyped(values);
        check_doubles(self.server, self.params.iter(), &values)?;
        if let Some(uuids) = self.kind.uuids {
            uuids.check(self.params.iter(), &values)?;
            hazards::check_stored_doubles(&self.stored_doubles, &values)?;
        }
        Ok(values)
    }
}

/// See [`Prepared::plain_read`].
pub(crate) fn plain_read(text: &str, kind: &Kind) -> Option<Arc<str>> {
    let start = || String::from_iter(text.chars().take(RECOGNISED_BY)).into();
    kind.may_end_early().then(start)
}

/// See [`Prepared::recalls_number`].
pub(crate) fn recalls_number(sql: &str) -> bool {
    (["currval", "lastval"].iter()).any(|word| sql::names(sql, word)) && !sql::names(sql, "nextval")
}

/// Returns values as they are encoded, once their types are settled.
#[inline(always)]
pub(crate) fn untyped<'p>(values: Cow<'p, [ValueRef<'p>]>) -> Cow<'p, [ValueRef<'p>]> {
    match (values.iter()).any(|value| matches!(value, ValueRef::Typed(..))) {
        true => values.iter().map(|value| value.untyped()).collect(),
        false => values,
    }
}

/// Puts parameters in the order of a text whose parameters are called `names`.
pub(crate) fn in_order<'p>(
    params: ParamsRef<'p>,
    names: Option<&ParameterList>,
) -> Result<Cow<'p, [ValueRef<'p>]>> {
    match (params, names) {
        (ParamsRef::Positional(values), _) => Ok(Cow::Borrowed(values)),
        (ParamsRef::Named(named), Some(names)) => by_position(named, names).map(Cow::Owned),
        (ParamsRef::Named(named), None) => {
            by_position(named, &ParameterList::default()).map(Cow::Owned)
        }
    }
}

/// Returns the placeholder style of a text that is run with `params`, given the configured style `option`.
pub(crate) fn style_of(params: ParamsRef<'_>, option: Placeholders) -> Placeholders {
    match params {
        ParamsRef::Positional(_) => option,
        ParamsRef::Named(_) => allowing_names(option),
    }
}

/// Returns a style that allows names: the parameters of the server itself have none.
fn allowing_names(option: Placeholders) -> Placeholders {
    match option {
        Placeholders::Native => Placeholders::Named,
        style => style,
    }
}

/// Returns the text to send to the server, which knows parameters by number alone, and the names that they had. Picodata gets no
/// comments.
///
/// # Errors
///
/// [`ErrorKind::Misuse`] for placeholders of another style, and for more than the protocol can count.
pub(crate) fn rewritten<'a>(
    text: &Text<'a>,
    params: ParamsRef<'_>,
    options: &ConnectOptions,
    dialect: Dialect,
) -> Result<(Cow<'a, str>, Option<ParameterList>)> {
    let (text, names) = with_server_marks(text, params, options.placeholders, dialect)?;
    Ok((for_server(text, options.server), names))
}

/// Returns a text without its comments if the server has none.
pub(crate) fn for_server(text: Cow<'_, str>, server: Server) -> Cow<'_, str> {
    match (server == Server::Picodata).then(|| sql::without_comments(&text)) {
        Some(Cow::Owned(blanked)) => blanked.into(),
        _ => text,
    }
}

fn with_server_marks<'a>(
    text: &Text<'a>,
    params: ParamsRef<'_>,
    style: Placeholders,
    dialect: Dialect,
) -> Result<(Cow<'a, str>, Option<ParameterList>)> {
    let style = style_of(params, style);
    let (is_own, text) = (text.is_numbered(), text.as_str());
    if is_own || !text.contains(['$', '?', ':', '@', '%']) {
        let names = (!is_own && style != Placeholders::Native).then(ParameterList::default);
        return Ok((Cow::Borrowed(text), names));
    }
    if style == Placeholders::Native {
        sql::check_numbers(text, dialect)?;
        return Ok((Cow::Borrowed(text), None));
    }
    let Rewritten { sql, parameters } = sql::rewrite(text, style, dialect)?;
    Ok((sql, Some(parameters)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIALECT: Dialect = Dialect::Postgres;

    #[test]
    fn named_placeholders_become_numbers() {
        let named = [("b", ValueRef::Int(2)), (":a", ValueRef::Int(1))];
        let params = ParamsRef::Named(&named);
        let (text, names) = with_server_marks(
            &Text::new("SELECT :a, :b, :a"),
            params,
            Placeholders::Native,
            DIALECT,
        )
        .unwrap();
        assert_eq!(text, "SELECT $1, $2, $1");
        let values = in_order(params, names.as_ref()).unwrap();
        assert_eq!(*values, [ValueRef::Int(1), ValueRef::Int(2)]);
        assert!(in_order(params, None).is_err());
        let one = ParamsRef::Positional(&[ValueRef::Null]);
        for (style, text, wanted) in [
            (Placeholders::Native, "SELECT $1", "SELECT $1"),
            (Placeholders::Question, "SELECT ?", "SELECT $1"),
            (Placeholders::Named, "SELECT :a", "SELECT $1"),
        ] {
            assert_eq!(
                with_server_marks(&Text::new(text), one, style, DIALECT)
                    .unwrap()
                    .0,
                wanted
            );
        }
    }
}
