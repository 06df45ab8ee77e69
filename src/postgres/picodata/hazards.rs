//! Refuses what ends or damages a Picodata instance, unless the option `crash_guard` is off. No I/O.
//!
//! | hazard | effect | source |
//! | --- | --- | --- |
//! | CALL with parameters | the instance that prepares it panics | observed on 26.2.1-rc2; 25.5.10 and 26.1.6 have the same code |
//! | `GRANT admin TO …`, `REVOKE … FROM admin` | the instance panics; 26.2 returns an error | the release notes of 26.2.1 |
//! | a UUID whose 17th digit is e or f | it is stored, but cannot be decoded: reading the row fails, replication stops, and the master does not start again | observed on 26.2.1-rc2; `tt_uuid_validate` in Tarantool's `lib/core/tt_uuid.h` |
//! | a double beyond 64 bits, or below 2^-52 | it is stored, but ORDER BY, DISTINCT, aggregates and UPDATE make an integer of it | observed on 26.2.1-rc2; `Decode for Value` in `ir/value.rs` |

use std::fmt::Write as _;

use postgres_types::Type;
use uuid::{Uuid, Variant};

use crate::error::{Error, ErrorKind, Result};
#[cfg(feature = "postgres")]
use crate::pool::capabilities::OwnParams;
use crate::postgres::value::array::element_of;
use crate::postgres::value::encode::is_changed_text;
#[cfg(feature = "postgres")]
use crate::postgres::{server::Server, value::array, value::encode::encode_own};
use crate::sql::{self, Dialect};
use crate::value::ValueRef;
use crate::value::params::at;

/// Which values of a write must be no damaging UUID, besides those for parameters of that type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct UuidGuard {
    /// The text casts something to UUID, so a text may become one too.
    casts: bool,
    /// The text has a literal that would be such a UUID. The server has to tell its type: see [`with_parameters`].
    pub(crate) has_literal: bool,
}

fn refusal(text: &str) -> Error {
    let text =
        format!("{text}. If your server has a fix for this, set the option crash_guard to off");
    Error::new(ErrorKind::Unsupported, text)
}

/// The value is not repeated, since it may be secret.
pub(crate) fn damaging_uuid() -> Error {
    refusal(
        "picodata stores a UUID whose 17th digit is e or f, but cannot read it again, nor replicate it, nor restart; store \
         such values, for example hashes, in a column of the type TEXT",
    )
}

pub(crate) fn copied_uuids() -> Error {
    refusal(
        "picodata makes a UUID of a selected text without a check, and one whose 17th digit is e or f damages the table; \
         name the columns of the query in place of `*`",
    )
}

pub(crate) fn changing_double() -> Error {
    refusal(
        "picodata stores a DOUBLE beyond ±9.2e18 or within ±2.2e-16, but returns another number for it after ORDER BY, \
         DISTINCT, min or UPDATE; store such values in a column of the type DECIMAL or TEXT",
    )
}

/// Returns an error if one of the parameters at `indexes`, which are stored as doubles, is a string of one that the server would
/// change.
#[inline]
pub(crate) fn check_stored_doubles(indexes: &[usize], values: &[ValueRef<'_>]) -> Result<()> {
    let is_changed = |index: &&usize| match values.get(**index) {
        Some(ValueRef::Text(text) | ValueRef::Decimal(text)) => is_changed_text(text),
        Some(ValueRef::Blob(bytes)) => std::str::from_utf8(bytes).is_ok_and(is_changed_text),
        Some(ValueRef::Float(number)) => is_changed_text(&number.to_string()),
        _ => false,
    };
    let found = indexes.iter().find(is_changed);
    found.map_or(Ok(()), |index| Err(at(*index, changing_double())))
}

/// Like [`check_stored_doubles`], for values that encode themselves.
#[cfg(feature = "postgres")]
pub(crate) fn check_own_doubles(
    indexes: &[usize],
    types: &[Type],
    values: OwnParams<'_>,
) -> Result<()> {
    for index in indexes {
        let mut bytes = Vec::new();
        if let Some((value, kind)) = values.get(*index).zip(types.get(*index))
            && encode_own(*value, kind, Server::Picodata, &mut bytes).is_ok()
            && std::str::from_utf8(&bytes).is_ok_and(is_changed_text)
        {
            return Err(at(*index, changing_double()));
        }
    }
    Ok(())
}

/// Reports whether a text begins with these words. It has no comments.
fn begins_with(sql: &str, wanted: &[&str]) -> bool {
    let words = sql.split(|letter: char| !letter.is_ascii_alphabetic());
    let mut words = words.filter(|word| !word.is_empty());
    let is_next = |one: &&str| {
        words
            .next()
            .is_some_and(|word| word.eq_ignore_ascii_case(one))
    };
    wanted.iter().all(is_next)
}

/// Reports whether a text calls or creates a procedure. No other one that cannot be prepared writes rows.
pub(crate) fn is_about_procedure(sql: &str) -> bool {
    begins_with(sql, &["CALL"]) || begins_with(sql, &["CREATE", "PROCEDURE"])
}

/// Returns an error for a statement that ends the instance which receives it.
pub(crate) fn check_text(sql: &str) -> Result<()> {
    let begins = |wanted: &str| begins_with(sql, &[wanted]);
    // The search for named placeholders fails at one of another style.
    let has_none = || {
        sql::placeholders(sql, Dialect::Postgres).is_ok_and(|found| found.is_empty())
            && sql::pyformat_placeholders(sql, Dialect::Postgres).is_empty()
    };
    if begins("CALL") && !has_none() {
        return Err(refusal(
            "a CALL with parameters ends the picodata instance that prepares it; write the arguments as literals, \
             or run the statement of the procedure itself",
        ));
    }
    let names_admin = |after: &str| {
        let names = || {
            sql.split(|letter: char| letter.is_whitespace() || letter == ';')
                .filter(|name| !name.is_empty())
        };
        let is_admin = |name: &str| name.eq_ignore_ascii_case("admin") || name == "\"admin\"";
        (names().zip(names().skip(1)))
            .any(|(word, name)| word.eq_ignore_ascii_case(after) && is_admin(name))
    };
    if begins("GRANT") && names_admin("GRANT") || begins("REVOKE") && names_admin("FROM") {
        return Err(refusal(
            "the privileges of admin can be neither granted to others nor revoked, and the attempt crashes a picodata \
             instance before 26.2; grant each privilege, or a role",
        ));
    }
    Ok(())
}

fn is_damaging(uuid: Uuid) -> bool {
    uuid.get_variant() == Variant::Future
}

fn is_damaging_text(text: &str) -> bool {
    Uuid::try_parse(text).is_ok_and(is_damaging)
}

/// Reports whether an array, as JSON or in PostgreSQL's form, has such an element.
fn has_damaging_element(list: &str) -> bool {
    let mut elements = list.split(['[', ']', '{', '}', ',', '"']);
    elements.any(|element| is_damaging_text(element.trim()))
}

/// Returns, for each cast to UUID, the number of the parameter that is its whole operand, if one is.
fn cast_operands(sql: &str) -> Vec<Option<usize>> {
    fn parameter(before: &str) -> Option<(&str, usize)> {
        let (rest, digits) = before.trim_end().rsplit_once('$')?;
        let is_number = digits.bytes().all(|byte| byte.is_ascii_digit());
        Some((rest.trim_end(), digits.parse().ok().filter(|_| is_number)?))
    }
    let lower = sql.to_ascii_lowercase();
    let operand = |(at, _): (usize, &str)| {
        let before = lower[..at].trim_end();
        if let Some(before) = before.strip_suffix("::") {
            return Some(parameter(before).map(|(_, number)| number));
        }
        let before = before.strip_suffix("as")?;
        let whole = || parameter(before).filter(|(rest, _)| rest.ends_with('('));
        (!before.ends_with(|letter: char| letter.is_ascii_alphabetic()))
            .then(|| whole().map(|(_, number)| number))
    };
    lower.match_indices("uuid").filter_map(operand).collect()
}

impl UuidGuard {
    /// Returns the guard of a text that may write.
    pub(crate) fn of(sql: &str) -> Self {
        UuidGuard {
            casts: !cast_operands(sql).is_empty(),
            has_literal: sql.split('\'').skip(1).any(is_damaging_text),
        }
    }

    /// Returns the guard once the server has told the `types` of the parameters of `sent`. If only UUIDs are cast, no text becomes one
    /// in an INSERT of VALUES, whose types the server checks against the columns. The results of a query it converts (26.2.1-rc2).
    pub(crate) fn with_types(self, sent: &str, types: &[Type]) -> Self {
        let is_uuid = |number: Option<usize>| {
            let kind = number.and_then(|number| types.get(number.checked_sub(1)?));
            kind.is_some_and(|kind| *element_of(kind).unwrap_or(kind) == Type::UUID)
        };
        let (casts, lower) = (cast_operands(sent), sent.to_ascii_lowercase());
        let is_checked = begins_with(sent, &["INSERT"])
            && lower.matches("values").count() == 1
            && !["select", "update"]
                .iter()
                .any(|word| sql::names(sent, word));
        UuidGuard {
            casts: !(casts.is_empty() || is_checked && casts.into_iter().all(is_uuid)),
            ..self
        }
    }

    /// Reports whether a value for a parameter of this type may be stored as a UUID.
    pub(crate) fn may_be_uuid(self, kind: &Type) -> bool {
        match *element_of(kind).unwrap_or(kind) {
            Type::UUID | Type::UNKNOWN => true,
            Type::TEXT | Type::VARCHAR => self.casts,
            _ => false,
        }
    }

    /// Returns an error that names the parameter whose value would be stored as a damaging UUID.
    pub(crate) fn check<'t>(
        self,
        types: impl Iterator<Item = &'t Type>,
        values: &[ValueRef<'_>],
    ) -> Result<()> {
        let mut params = values.iter().zip(types);
        let found = params.position(|(value, kind)| {
            self.may_be_uuid(kind)
                && match *value {
                    ValueRef::Uuid(uuid) => is_damaging(uuid),
                    ValueRef::Text(text) | ValueRef::Json(text) => has_damaging_element(text),
                    ValueRef::Blob(bytes) => has_damaging_bytes(bytes),
                    _ => false,
                }
        });
        found.map_or(Ok(()), |index| Err(at(index, damaging_uuid())))
    }

    /// Like [`check`](UuidGuard::check), for values that encode themselves.
    #[cfg(feature = "postgres")]
    pub(crate) fn check_own(self, types: &[Type], values: OwnParams<'_>) -> Result<()> {
        for (index, (value, kind)) in values.iter().zip(types).enumerate() {
            let mut bytes = Vec::new();
            // Sending the value reports why it cannot be encoded.
            if !self.may_be_uuid(kind)
                || encode_own(*value, kind, Server::Picodata, &mut bytes).is_err()
            {
                continue;
            }
            if has_damaging_bytes(&bytes) || array::elements(&bytes).any(has_damaging_bytes) {
                return Err(at(index, damaging_uuid()));
            }
        }
        Ok(())
    }
}

/// Bytes are a UUID, or a text.
fn has_damaging_bytes(bytes: &[u8]) -> bool {
    Uuid::from_slice(bytes).is_ok_and(is_damaging)
        || std::str::from_utf8(bytes).is_ok_and(has_damaging_element)
}

/// Returns a text with a new parameter in place of each literal that would be a damaging UUID, and the number of
/// the parameters before these. The types that the server infers for them are those of the literals.
pub(crate) fn with_parameters(sql: &str) -> (String, usize) {
    // The scanner would not see those in a block.
    let numbers = sql.split('$').skip(1).filter_map(|rest| {
        let digits = rest.split(|letter: char| !letter.is_ascii_digit()).next()?;
        digits.parse::<u16>().ok()
    });
    let own = usize::from(numbers.max().unwrap_or(0));
    let mut parts = sql.split('\'');
    let (mut text, mut number) = (parts.next().unwrap_or_default().to_owned(), own);
    while let Some(part) = parts.next() {
        if is_damaging_text(part) {
            number += 1;
            // Writing to a `String` cannot fail.
            let _ = write!(text, " ${number} {}", parts.next().unwrap_or_default());
        } else {
            text.extend(["'", part]);
        }
    }
    (text, own)
}
