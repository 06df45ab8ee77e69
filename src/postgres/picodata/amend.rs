//! Changes or refuses a text whose types show that Picodata would get a value wrong. This happens once, when the text is prepared.
//!
//! | the server | the driver |
//! | --- | --- |
//! | gives CASE and COALESCE the type of one result, and cuts the fraction off the others | casts them to their true type |
//! | hashes a key with its scale or its offset, so it looks for 1000 in another bucket than for 1000.0 | has all buckets searched |
//! | makes a UUID of a selected text without the check that a cast has | adds the cast |
//! | stores a huge or tiny double, but changes it whenever it moves the row | refuses the write |
//!
//! The types come from probes: texts that the server describes, and never runs.

use std::slice;

use postgres_types::Type;

use crate::error::Result;
use crate::net::call::Call;
use crate::postgres::picodata::hazards::{changing_double, copied_uuids};
use crate::postgres::picodata::own_writes::Tables;
use crate::postgres::response::Response;
use crate::postgres::session::PostgresSession;
use crate::postgres::statements::{ToDescribe, Typing};
use crate::postgres::value::encode::is_changed_text;
use crate::sql::{
    Choice, Constant, Copied, Insertions, Source, Target, choices, names, procedure_body,
    sought_constants, stored_constants, with_numbered_marks, with_parameters,
};
use crate::value::time::parse_timestamp;

/// The types of numbers with their names. The server converts each to a later one.
const NUMBERS: [(Type, &str); 3] = [
    (Type::INT8, "int"),
    (Type::FLOAT8, "double"),
    (Type::NUMERIC, "decimal"),
];
/// The most choices that get a probe each, after one for all has failed.
const MOST_PROBES: usize = 64;
/// The most subqueries through which the type of a choice is followed.
const MOST_ROUNDS: usize = 4;

/// Reports whether a text without parameters may have to be changed or refused.
pub(crate) fn may_need_amending(sql: &str) -> bool {
    procedure_body(sql).is_some()
        || !choices(sql).is_empty()
        || Copied::of(sql).is_some()
        || !sought_constants(sql, |one| has_several_forms(one, &[])).is_empty()
        || !stored_constants(sql, is_changed_literal).is_empty()
}

/// Reports whether a row whose key equals a constant may be in another bucket than the server computes for the constant.
fn has_several_forms(constant: &Constant<'_>, types: &[u32]) -> bool {
    let cast = constant.is_cast_to(&["decimal", "numeric", "number", "datetime"]);
    cast.unwrap_or_else(|| match constant.source {
        Source::Parameter(_) => cast_of_key(constant, types).is_some(),
        Source::Number(text) => text.contains(['.', 'e', 'E']),
        Source::Text(text) => {
            text.parse::<f64>().is_ok() || text.get(..10).and_then(parse_timestamp).is_some()
        }
    })
}

/// Returns the cast that keeps the type of a bare parameter, if that is a decimal number or a time.
fn cast_of_key(constant: &Constant<'_>, types: &[u32]) -> Option<&'static str> {
    let (Source::Parameter(index), None) = (constant.source, constant.is_cast_to(&[])) else {
        return None;
    };
    match Type::from_oid(*types.get(index)?)? {
        Type::NUMERIC => Some("::decimal"),
        Type::TIMESTAMPTZ => Some("::datetime"),
        _ => None,
    }
}

/// Returns the cast that a choice needs, which has its true type and the one that the server takes.
fn cast_for(choice: &Choice, types: [u32; 2]) -> Option<&'static str> {
    let rank = |kind| NUMBERS.iter().position(|(one, _)| one.oid() == kind);
    let [Some(wanted @ 1..), Some(taken)] = types.map(rank) else {
        return None;
    };
    // The values of the results keep their types, so one that is an integer would be divided as such.
    (taken < wanted || taken == wanted && choice.may_be_divided).then(|| NUMBERS[wanted].1)
}

fn is_changed_literal(constant: &Constant<'_>) -> bool {
    matches!(constant.source, Source::Number(text) | Source::Text(text) if is_changed_text(text))
}

/// Reports whether a column of a table has one of these types. `table` describes all of its columns.
fn has_type(table: Option<&Response>, column: &Target, types: &[Type]) -> bool {
    let columns = table
        .iter()
        .flat_map(|table| table.columns.iter().enumerate());
    let mut found = columns.filter(|(index, one)| match column {
        Target::Named(name) => one.name.to_lowercase() == name.to_lowercase(),
        Target::At(position) => position == index,
    });
    found.any(|(_, one)| types.iter().any(|kind| kind.oid() == one.oid))
}

/// What the server can be asked about one statement.
struct Probes<'a> {
    session: &'a mut PostgresSession,
    asked: &'a ToDescribe<'a>,
    /// The type numbers of the statement's parameters.
    types: &'a [u32],
    call: &'a Call<'a>,
}

impl PostgresSession {
    /// Returns the text to prepare in place of the one that the server has described as `said`, if that needs changes.
    ///
    /// # Errors
    ///
    /// The outer error has kept the server from responding. The inner one refuses the text.
    pub(crate) fn amended(
        &mut self,
        asked: &mut ToDescribe<'_>,
        said: &Response,
        call: &Call<'_>,
    ) -> Result<Result<Option<String>>> {
        let Some(body) = procedure_body(&asked.text) else {
            return self.amended_statement(asked, said, call);
        };
        let mut inner = ToDescribe {
            text: asked.text[body.clone()].to_owned().into(),
            name: None,
            ..asked.clone()
        };
        let Some(Ok(said)) = self.ask(slice::from_ref(&inner), &[], false, call)?.pop() else {
            return Ok(Ok(None));
        };
        let (head, tail) = (&asked.text[..body.start], &asked.text[body.end..]);
        let amended = self.amended_statement(&mut inner, &said, call)?;
        Ok(amended.map(|text| Some([head, &text?, tail].concat())))
    }

    fn amended_statement(
        &mut self,
        asked: &mut ToDescribe<'_>,
        said: &Response,
        call: &Call<'_>,
    ) -> Result<Result<Option<String>>> {
        let numbered = with_numbered_marks(&asked.text).into_owned();
        let mut probes = Probes {
            session: self,
            asked,
            types: &said.params,
            call,
        };
        let (mut text, mut stored) = (probes.with_true_types(numbered.clone())?, None);
        // Only a write has this, and only with `crash_guard`.
        if asked.kind.uuids.is_some() {
            let doubles = match probes.stored_doubles(&numbered)? {
                Some(doubles) => doubles,
                None => return Ok(Err(changing_double())),
            };
            text = match probes.with_checked_uuids(text)? {
                Some(text) => text,
                None => return Ok(Err(copied_uuids())),
            };
            stored = Some(doubles);
        }
        if said.tables != Tables::Global {
            text = probes.with_keys_unrouted(&text)?;
        }
        if let Some(doubles) = stored {
            asked.typing.stored_doubles = doubles;
        }
        Ok(Ok((text != numbered).then_some(text)))
    }
}

impl Probes<'_> {
    /// Has the server describe texts in one round trip. Their first parameters have the types of the statement's.
    fn describe(&mut self, texts: &[String]) -> Result<Vec<Option<Response>>> {
        // The server accepts no declaration of JSON.
        let types = self.types.iter().copied().enumerate();
        let declared = types.filter(|(_, kind)| *kind != Type::JSON.oid());
        let asked = texts.iter().map(|text| ToDescribe {
            sql: text,
            text: text.into(),
            names: None,
            kind: self.asked.kind,
            name: None,
            typing: Typing {
                declared: declared.clone().collect(),
                ..Typing::default()
            },
        });
        let asked: Vec<_> = asked.collect();
        let said = self.session.ask(&asked, &[], false, self.call)?;
        Ok(said.into_iter().map(Result::ok).collect())
    }

    /// Returns the text with an expression for each key that has several forms.
    fn with_keys_unrouted(&mut self, text: &str) -> Result<String> {
        let sought = sought_constants(text, |one| has_several_forms(one, self.types));
        // A string takes the type of its column, and so does a parameter in its place.
        let is_string = |one: &&Constant<'_>| {
            matches!(one.source, Source::Text(_)) && one.is_cast_to(&[]).is_none()
        };
        let (strings, mut keys): (Vec<_>, Vec<_>) = sought.iter().partition(is_string);
        if !strings.is_empty() {
            let own = self.types.len();
            let said = self.describe(&[with_parameters(text, &strings, own + 1)])?;
            let types = said
                .iter()
                .flatten()
                .flat_map(|said| said.params.get(own..));
            let mut types = types.flatten().map(|kind| Type::from_oid(*kind));
            let has_one_form = |kind| matches!(kind, Some(Some(Type::TEXT | Type::INT8)));
            keys.extend(strings.into_iter().filter(|_| !has_one_form(types.next())));
        }
        let mut added = Insertions::default();
        for key in keys {
            let cast = cast_of_key(key, self.types).unwrap_or_default();
            key.unroute(text, cast, &mut added);
        }
        Ok(added.apply(text))
    }

    /// Returns the text with a cast behind each CASE and COALESCE that could lose a fraction.
    fn with_true_types(&mut self, mut text: String) -> Result<String> {
        if !names(&text, "case") && !names(&text, "coalesce") {
            return Ok(text);
        }
        for _ in 0..MOST_ROUNDS {
            let all = choices(&text);
            let open = Vec::from_iter((0..all.len()).filter(|at| !all[*at].is_settled));
            let found = self.types_of(&text, &Vec::from_iter(open.iter().map(|at| &all[*at])))?;
            let mut own = vec![None; all.len()];
            for (at, types) in open.iter().zip(found) {
                own[*at] = types.and_then(|types| cast_for(&all[*at], types));
            }
            let casts = (all.iter().enumerate()).filter_map(|(at, choice)| {
                Some((choice, own[choice.repeated(&all).unwrap_or(at)]?))
            });
            let casts: Vec<_> = casts.collect();
            // A decimal cannot be assigned to a narrower column. There 0.5 is a double, and a sum needs no fraction.
            let ways = [(false, false), (true, false), (false, true), (true, true)];
            let mut texts = Vec::new();
            for (has_doubles, spares_sums) in ways {
                let mut added = Insertions::default();
                for (choice, kind) in casts
                    .iter()
                    .filter(|(one, _)| !(spares_sums && one.has_sum))
                {
                    let is_double = has_doubles && choice.has_literal_fraction;
                    choice.add_cast(if is_double { "double" } else { kind }, &mut added);
                }
                texts.extend(Some(added.apply(&text)).filter(|new| !texts.contains(new)));
            }
            let accepted = match texts.len() {
                1 => None,
                _ => self.describe(&texts)?.iter().position(Option::is_some),
            };
            text = texts.swap_remove(accepted.unwrap_or(0));
            let count = own.iter().flatten().count();
            // A column of a subquery has a new type now, which may change that of another choice.
            if count == 0 || count == open.len() {
                break;
            }
        }
        Ok(text)
    }

    /// Returns for each choice its true type and the one that the server takes, if it tells them.
    fn types_of(&mut self, text: &str, choices: &[&Choice]) -> Result<Vec<Option<[u32; 2]>>> {
        let own = self.types.len();
        if choices.is_empty() || own + 2 * choices.len() > usize::from(u16::MAX) {
            return Ok(Vec::new());
        }
        let probe = |choices: &[&Choice]| {
            let mut added = Insertions::default();
            for (index, choice) in choices.iter().enumerate() {
                choice.add_probe(text, own + 2 * index + 1, &mut added);
            }
            added.apply(text)
        };
        let pairs =
            |said: Option<Response>| Some(said?.params.get(own..)?.as_chunks::<2>().0.to_vec());
        let may_go_alone = (2..=MOST_PROBES).contains(&choices.len());
        // Each probe makes its expression deeper, and the server's parser crashes at a certain depth.
        let are_nested = choices
            .array_windows()
            .any(|[one, next]| one.contains(next));
        if !(are_nested && may_go_alone)
            && let Some(all) = pairs(self.describe(&[probe(choices)])?.pop().flatten())
        {
            return Ok(all.into_iter().map(Some).collect());
        }
        if !may_go_alone {
            return Ok(Vec::new());
        }
        // One that repeats an expression of GROUP BY spoils its probe.
        let each: Vec<_> = choices.chunks(1).map(probe).collect();
        let said = self.describe(&each)?.into_iter();
        Ok(said.map(|said| pairs(said)?.pop()).collect())
    }

    /// Returns the indexes of the parameters that have another type, but are stored as doubles. Returns `None` if a literal is stored
    /// as a double that the server would change.
    fn stored_doubles(&mut self, text: &str) -> Result<Option<Vec<usize>>> {
        let may_convert = [Type::TEXT.oid(), Type::NUMERIC.oid()];
        let is_copy = names(text, "select");
        let stored = stored_constants(text, |one| match one.source {
            Source::Parameter(index) => {
                self.types
                    .get(index)
                    .is_some_and(|kind| may_convert.contains(kind))
                    && one.is_cast_to(&["double"]).unwrap_or(is_copy)
            }
            _ => is_changed_literal(one),
        });
        let (mut doubles, mut described) = (Vec::new(), None::<(&str, Option<Response>)>);
        for one in stored {
            let is_parameter = matches!(one.constant.source, Source::Parameter(_));
            let is_double = match (one.constant.is_cast_to(&["double"]), &one.column) {
                (Some(true), _) => true,
                (cast, Some(column)) if one.is_selected || cast.is_none() && !is_parameter => {
                    if described
                        .as_ref()
                        .is_none_or(|(table, _)| *table != one.table)
                    {
                        let said = self.describe(&[format!("SELECT * FROM {}", one.table)])?;
                        described = Some((one.table, said.into_iter().flatten().next()));
                    }
                    let table = described.as_ref().and_then(|(_, said)| said.as_ref());
                    has_type(table, column, &[Type::FLOAT8, Type::FLOAT8_ARRAY])
                }
                _ => false,
            };
            match one.constant.source {
                _ if !is_double => {}
                Source::Parameter(index) => doubles.push(index),
                _ => return Ok(None),
            }
        }
        Ok(Some(doubles))
    }

    /// Returns the text with a cast for each selected text that is inserted as a UUID, or `None` if one cannot get a cast.
    fn with_checked_uuids(&mut self, text: String) -> Result<Option<String>> {
        let Some(copied) = names(&text, "select").then(|| Copied::of(&text)).flatten() else {
            return Ok(Some(text));
        };
        let texts = [
            format!("SELECT * FROM {}", copied.table),
            copied.query.to_owned(),
        ];
        let (said, mut added) = (self.describe(&texts)?, Insertions::default());
        let [table, Some(query)] = &said[..] else {
            return Ok(Some(text));
        };
        for (position, result) in query.columns.iter().enumerate() {
            let becomes = |kind| has_type(table.as_ref(), &copied.target(position), &[kind]);
            let is_checked = match Type::from_oid(result.oid) {
                Some(Type::TEXT | Type::JSON) if becomes(Type::UUID) => {
                    copied.add_cast(position, "uuid", &mut added)
                }
                Some(Type::TEXT_ARRAY | Type::JSON) if becomes(Type::UUID_ARRAY) => {
                    copied.add_cast(position, "uuid[]", &mut added)
                }
                _ => true,
            };
            if !is_checked {
                return Ok(None);
            }
        }
        Ok(Some(added.apply(&text)))
    }
}
