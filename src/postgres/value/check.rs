//! Values that the type of their parameter would accept, though the statement would then mean something else.

use chrono::{NaiveDate, NaiveTime};
use postgres_types::Type;

use crate::error::Result;
use crate::postgres::server::Server;
use crate::postgres::value::array::element_of;
use crate::postgres::value::array::parameter::split_texts;
use crate::postgres::value::encode::{base, misuse};
use crate::sql::{self, Dialect};
use crate::value::ValueRef;
use crate::value::params::{at, is_list, list_as_member};

/// The checks that the parameters of a statement need, each with the index of its parameter. Most statements need none.
#[derive(Debug, Default)]
pub(crate) struct Checks(Box<[(usize, Check)]>);

#[derive(Debug, Clone, Copy)]
enum Check {
    /// A member of `IN (…)` whose type would take a list as one text.
    ListMember(Server),
    /// A `date`, or an array of them, without a cast that asks for the date alone.
    Date,
    /// `json` or `jsonb`, which would take an empty array, `{}`, for an object.
    Json,
}

impl Checks {
    /// Returns the checks for a text as it is sent to the server, whose parameters have these types.
    pub(crate) fn of(text: &str, types: &[Type], server: Server) -> Checks {
        let mut is_cast = vec![false; types.len()];
        let mut checks = Vec::new();
        for flow in sql::flows(text, Dialect::Postgres) {
            let index = flow.index;
            let (Some(kind), Some(is_cast)) = (types.get(index).map(base), is_cast.get_mut(index))
            else {
                continue;
            };
            let takes_lists =
                element_of(kind).is_some() || matches!(*kind, Type::JSON | Type::JSONB);
            *is_cast |= flow.is_cast;
            if flow.is_member() && !takes_lists {
                checks.push((index, Check::ListMember(server)));
            }
        }
        for (index, (kind, is_cast)) in types.iter().map(base).zip(is_cast).enumerate() {
            if !is_cast && *element_of(kind).map_or(kind, base) == Type::DATE {
                checks.push((index, Check::Date));
            }
            if matches!(*kind, Type::JSON | Type::JSONB) {
                checks.push((index, Check::Json));
            }
        }
        Checks(checks.into())
    }

    /// Checks the values for a text whose parameters have no known types.
    pub(crate) fn run_untyped(text: &str, values: &[ValueRef<'_>], server: Server) -> Result<()> {
        match values.iter().any(is_list) {
            true => Checks::of(text, &vec![Type::UNKNOWN; values.len()], server).run(values),
            false => Ok(()),
        }
    }

    /// Checks the values of the parameters.
    ///
    /// # Errors
    ///
    /// [`ErrorKind::Misuse`](crate::ErrorKind::Misuse), which names the parameter and what to write instead.
    #[inline]
    pub(crate) fn run(&self, values: &[ValueRef<'_>]) -> Result<()> {
        for (index, check) in &self.0 {
            match (check, values.get(*index)) {
                (Check::Json, Some(value)) if is_collection(value) => {
                    let text = "the statement expects JSON, and a list is sent as an array; wrap it in quorate.Json";
                    return Err(at(*index, misuse(text.into())));
                }
                (Check::ListMember(server), Some(value))
                    if is_list(value) || is_collection(value) =>
                {
                    let cure = match server {
                        Server::Postgres => "write `= ANY(?)` for IN, and `<> ALL(?)` for NOT IN",
                        Server::Picodata => "write a parameter for each element: `IN (?, ?)`",
                    };
                    return Err(list_as_member(*index, cure));
                }
                (Check::Date, Some(value)) if has_time_of_day(&value.untyped()) => {
                    let text = "the statement expects date, which would lose the time of day; pass a date or \
                                midnight, or cast the parameter to timestamp to keep the time, or to date to drop it";
                    return Err(at(*index, misuse(text.into())));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Reports whether a value is the text of an array or a row whose type is left to the server, as Python sends a list of strings.
pub(crate) fn is_collection(value: &ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Typed(0, _))
}

/// Reports whether a timestamp, or one in a list, is not at the local midnight.
pub(crate) fn has_time_of_day(value: &ValueRef<'_>) -> bool {
    match value {
        ValueRef::Timestamp(time) => time.time() != NaiveTime::MIN,
        // The text of a time contains no quote.
        ValueRef::Json(list) => split_texts(list).0.split('"').any(|text| {
            NaiveDate::parse_and_remainder(text, "%Y-%m-%d")
                .ok()
                .and_then(|(_, rest)| rest.strip_prefix([' ', 'T']))
                .and_then(|rest| rest.split(['+', '-']).next())
                .is_some_and(|clock| clock.contains(|c| matches!(c, '1'..='9')))
        }),
        _ => false,
    }
}
