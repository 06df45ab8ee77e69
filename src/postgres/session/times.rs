//! Gives a time the type of the column that it ends up at, where the server derives none: in CASE, VALUES or arithmetic.
//!
//! With its own type, the server would convert it by the session's time zone, and a bare parameter is not converted so. To learn
//! the column's type, the text is described with a parameter in place of the whole expression. That text never runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use postgres_types::Type;

use crate::error::Result;
use crate::net::call::Call;
use crate::pool::driver::Session;
use crate::postgres::own_types::{Declared, OwnTypes};
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{Prepared, ToDescribe, Typing};
use crate::postgres::value::encode::base;
use crate::sql::{self, Comparison, Fate, Slot};

/// A place whose type a parameter should have.
pub(super) struct Wanted {
    index: usize,
    slot: Slot,
    /// Whether the value is stored there as it is.
    is_stored: bool,
}

impl PostgresSession {
    /// Returns the places for the times whose types a text declares: first where they end up, then where they stand.
    pub(super) fn places_of_times(
        &self,
        asked: &ToDescribe<'_>,
        has_derived: bool,
    ) -> [Vec<Wanted>; 2] {
        let declared = &asked.typing.declared;
        let is_time = |(_, number): &&Declared| {
            [Type::TIMESTAMP.oid(), Type::TIMESTAMPTZ.oid()].contains(number)
        };
        let times: Vec<_> = declared.iter().filter(is_time).map(|one| one.0).collect();
        let (mut ends, mut stands) = (Vec::new(), Vec::new());
        if times.is_empty() || self.options.has_own_types {
            return [ends, stands];
        }
        let flows = sql::flows(&asked.text, self.dialect);
        for flow in flows
            .iter()
            .filter(|flow| times.binary_search(&flow.index).is_ok())
        {
            let before = ends.len();
            for path in flow
                .paths()
                .filter(|path| !path.may_be_span && !flow.path.may_be_span)
            {
                let has_type = match path.fate {
                    Fate::Compared(Comparison::Sorted) => !path.columns.is_empty(),
                    Fate::Compared(_) | Fate::Listed | Fate::Stored => true,
                    _ => false,
                };
                ends.extend(has_type.then(|| Wanted {
                    index: flow.index,
                    slot: path.slot.clone(),
                    is_stored: path.fate == Fate::Stored
                        && flow.paths().all(|one| one.arithmetic.is_empty()),
                }));
            }
            // It may be for another parameter that the server has derived no types.
            if ends.len() == before
                && !has_derived
                && declared.len() > 1
                && flow.path.fate != Fate::Tested
            {
                stands.push(Wanted {
                    index: flow.index,
                    slot: Slot::of(flow.place.clone(), None),
                    is_stored: false,
                });
            }
        }
        [ends, stands]
    }

    /// Like [`describe_one`](Self::describe_one), for a text that declares types.
    pub(super) fn describe_declared(
        &mut self,
        asked: ToDescribe<'_>,
        has_derived: bool,
        is_named: bool,
        in_savepoint: bool,
        call: &Call<'_>,
    ) -> Result<Result<Arc<Prepared>>> {
        let places = self.places_of_times(&asked, has_derived);
        if places.iter().all(Vec::is_empty) {
            return self.describe_one(asked, is_named, in_savepoint, call);
        }
        let own = match self.describe_one(asked.clone(), false, in_savepoint, call)? {
            Ok(own) => own,
            refused => return Ok(refused),
        };
        // A parameter for columns of different types keeps its own.
        let mut types = BTreeMap::new();
        for places in places.into_iter().filter(|places| !places.is_empty()) {
            for (index, number) in self.types_at(&asked, &own.params, places, call)? {
                let known = types.entry(index).or_insert(Some(number));
                *known = known.filter(|known| *known == number);
            }
        }
        let mut fitted = asked.clone();
        fitted.typing.fitted = (types.into_iter())
            .filter_map(|(index, number)| Some((index, number?)))
            .filter(|one| asked.typing.declared.binary_search(one).is_err())
            .collect();
        if !fitted.typing.fitted.is_empty()
            && let Ok(fitted) = self.describe_one(fitted, is_named, self.in_transaction(), call)?
        {
            return Ok(Ok(fitted));
        }
        match is_named {
            true => self.describe_one(asked, true, in_savepoint, call),
            false => Ok(Ok(own)),
        }
    }

    /// Returns the types for the times at `places`. `known` has the types of all parameters.
    fn types_at(
        &mut self,
        asked: &ToDescribe<'_>,
        known: &[Type],
        mut places: Vec<Wanted>,
        call: &Call<'_>,
    ) -> Result<Vec<Declared>> {
        let mut found = Vec::new();
        places.sort_by_key(|one| (one.slot.bytes.start, one.slot.bytes.end));
        // A place within another one is left for the next round.
        while !places.is_empty() {
            let (mut text, mut last, mut count) = (String::new(), 0..0, known.len());
            let mut numbered = Vec::new();
            for one in std::mem::take(&mut places) {
                let slot = &one.slot;
                if slot.bytes != last {
                    let Some(before) = asked.text.get(last.end..slot.bytes.start) else {
                        places.push(one);
                        continue;
                    };
                    let marks: Vec<_> = (1..=slot.width)
                        .map(|n| format!("${}", count + n))
                        .collect();
                    let (open, close) = if slot.is_row { ("(", ")") } else { (" ", " ") };
                    text.extend([before, open, &marks.join(","), close]);
                    (last, count) = (slot.bytes.clone(), count + slot.width);
                }
                numbered.push(((count + slot.column).saturating_sub(slot.width), one));
            }
            if numbered.is_empty() || count > usize::from(u16::MAX) {
                break;
            }
            text.push_str(asked.text.get(last.end..).unwrap_or_default());
            let mut probe = asked.clone();
            probe.text = text.into();
            probe.typing = Typing {
                declared: known.iter().map(Type::oid).enumerate().collect(),
                rule: Some(OwnTypes::default()),
                ..Typing::default()
            };
            let probe = match self.describe_one(probe, false, self.in_transaction(), call)? {
                Ok(probe) => probe,
                // A lock or a cancel says nothing about the types.
                Err(error) if error.sqlstate().is_some_and(|code| code.starts_with('5')) => {
                    return Err(error);
                }
                Err(_) => continue,
            };
            for (position, one) in numbered {
                let kind = match probe.params.get(position).map(base) {
                    Some(&Type::TIMESTAMP | &Type::DATE | &Type::TIME) => &Type::TIMESTAMP,
                    Some(kind @ &Type::TIMESTAMPTZ) => kind,
                    Some(kind @ (&Type::TIMETZ | &Type::TEXT | &Type::VARCHAR))
                        if one.is_stored =>
                    {
                        kind
                    }
                    _ => continue,
                };
                found.push((one.index, kind.oid()));
            }
        }
        Ok(found)
    }
}
