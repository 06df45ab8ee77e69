//! Takes apart the text of a Picodata error, which every layer that it passes through wraps again:
//! `sbroad: box error: ProcLua: {"code":32,…,"message":"Error on replicaset r1: … TupleFound: Duplicate key …"}`.

use std::str::Chars;

/// The prefix of an error from a replicaset, or from the connection to it (`sql/dispatch.lua`).
const ON_REPLICASET: &str = "Error on replicaset ";
/// The prefix of an error from the storage of a replicaset (`sql.rs`).
const EXECUTING: &str = "Failed to execute '.proc_sql_execute': ";
/// The prefix of the reason why a storage has rolled back a transaction.
pub(super) const ROLLED_BACK: &str = "invalid transaction: transaction rolled-back: ";
/// The prefix of an error of Lua, which may be an object of JSON.
const OF_LUA: &str = "ProcLua: ";
/// The prefixes that only name a layer. The last is that of the leader of raft.
const LAYERS: [&str; 3] = ["sbroad: ", "box error: ", "server responded with error: "];

/// Who has raised an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The instance that received the statement, or the leader of raft on its behalf.
    Receiver,
    /// A replicaset that was sent a part, or the connection to it.
    Replicaset,
    /// The storage of such a replicaset, while it ran its part.
    Storage,
}

/// An error without the server's own prefixes. Each is taken from the very beginning, so that nothing which a message
/// quotes can pass for one.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unwrapped {
    pub(super) origin: Origin,
    pub(super) text: String,
}

impl Unwrapped {
    pub(super) fn of(message: &str) -> Unwrapped {
        let mut origin = Origin::Receiver;
        let mut text = message.to_owned();
        loop {
            let mut rest = text.as_str();
            loop {
                if let Some(said) = rest.strip_prefix(ON_REPLICASET).and_then(said) {
                    (origin, rest) = (Origin::Replicaset, said);
                } else if let Some(said) = rest.strip_prefix(EXECUTING) {
                    (origin, rest) = (Origin::Storage, said);
                } else if let Some(inner) = without_layer(rest) {
                    rest = inner;
                } else {
                    break;
                }
            }
            match json_message(rest.strip_prefix(OF_LUA).unwrap_or(rest)) {
                Some(inner) => text = inner,
                None => {
                    let text = rest.to_owned();
                    return Unwrapped { origin, text };
                }
            }
        }
    }
}

fn without_layer(text: &str) -> Option<&str> {
    // After 26.1, the executor numbers the query that has failed, in every statement (`sql-executor/src/executor.rs`).
    let numbered = || {
        let rest = text.strip_prefix("Query ")?;
        let rest = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
        rest.strip_prefix(" from EXPLAIN (RAW): ")
    };
    let mut layers = LAYERS.iter();
    layers
        .find_map(|layer| text.strip_prefix(layer))
        .or_else(numbered)
}

/// Returns the message after the uuid of a replicaset, which that of an instance may follow:
/// `<uuid> (instance: <uuid>): …`.
fn said(rest: &str) -> Option<&str> {
    let (place, said) = rest.split_once(": ")?;
    match place.ends_with(" (instance") {
        true => Some(said.split_once("): ")?.1),
        false => Some(said),
    }
}

/// Returns the innermost message of an error: the sentence for the user. It decides no outcome.
pub(crate) fn innermost(message: &str) -> String {
    let mut text = Unwrapped::of(message).text;
    loop {
        // Quoted names and tuples are the user's.
        let (plain, quoted) = text.split_at(text.find(['"', '\'', '[', '{']).unwrap_or(text.len()));
        let inner = match json_message(quoted) {
            Some(inner) => inner,
            None => match error_name(plain)
                .or(text.starts_with(ROLLED_BACK).then_some(ROLLED_BACK.len()))
            {
                None | Some(0) => return text,
                Some(start) => text[start..].to_owned(),
            },
        };
        text = Unwrapped::of(&inner).text;
    }
}

/// Returns the position of the first name of a Tarantool error, such as `TupleFound`, that a colon follows.
fn error_name(text: &str) -> Option<usize> {
    text.match_indices(": ").find_map(|(colon, _)| {
        let start = text[..colon].rfind(' ').map_or(0, |space| space + 1);
        let word = &text[start..colon];
        let humps = word.bytes().filter(u8::is_ascii_uppercase).count();
        let is_name = word.starts_with(|first: char| first.is_ascii_uppercase())
            && word.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && (2..word.len()).contains(&humps);
        is_name.then_some(start)
    })
}

/// Returns the member `message` of the JSON object that a text begins with. The text may be cut anywhere, also in that
/// member, because Tarantool limits the length of its errors; so this is no job for a parser of JSON.
fn json_message(text: &str) -> Option<String> {
    let mut chars = text.strip_prefix('{')?.chars();
    let mut depth = 1_usize;
    while depth > 0 {
        match chars.next()? {
            '{' | '[' => depth += 1,
            '}' | ']' => depth -= 1,
            '"' => {
                let name = json_string(&mut chars);
                if let (1, "message", Some(value)) =
                    (depth, &*name, chars.as_str().strip_prefix(':'))
                {
                    let value = value.trim_start().strip_prefix('"')?;
                    return Some(json_string(&mut value.chars()));
                }
            }
            _ => {}
        }
    }
    None
}

/// Reads a string of JSON, from behind its first quote to its last one or to the end of the text.
fn json_string(chars: &mut Chars<'_>) -> String {
    let mut out = String::new();
    loop {
        out.push(match chars.next() {
            None | Some('"') => return out,
            Some('\\') => match chars.next() {
                None => return out,
                Some('n') => '\n',
                Some('t') => '\t',
                Some('r') => '\r',
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    let code = u32::from_str_radix(&digits, 16).ok();
                    code.and_then(char::from_u32)
                        .unwrap_or(char::REPLACEMENT_CHARACTER)
                }
                Some(other) => other,
            },
            Some(other) => other,
        });
    }
}
