//! The bucket that a statement is confined to, for keys of integers and texts.

use rusqlite::types::Value;

use super::lexer::{Kind, Token};
use super::notices::insert_parts;
use super::sql::top_level;
use super::tables::Table;

/// Returns the tokens that give the distribution key its values: in the only row of an INSERT, or in the conditions
/// `column = value`.
pub fn key(words: &[Token], table: &Table) -> Option<Vec<Token>> {
    let row = words[0].is("insert").then(|| insert_parts(words, table));
    let filter = top_level(words).find(|(_, word)| word.is("where"));
    let conditions = filter.map_or(&[][..], |(at, _)| &words[at + 1..]);
    let value = |name: &String| match &row {
        Some(row) => {
            let (columns, values) = row.as_ref()?;
            let value = values.get(columns.iter().position(|column| column == name)?)?;
            <&[Token; 1]>::try_from(*value)
                .ok()
                .map(|[one]| one.clone())
        }
        None => (conditions.split(|word| word.is("and"))).find_map(|condition| match condition {
            [column, equals, value] if column.name() == Some(name) && equals.is("=") => {
                Some(value.clone())
            }
            _ => None,
        }),
    };
    let key = table.distributed_by.iter().map(value).collect();
    Option::filter(key, |_| {
        !table.distributed_by.is_empty() && !conditions.iter().any(|word| word.is("or"))
    })
}

pub fn bucket(key: &[Token], params: &[Value], count: u32) -> Option<u32> {
    let mut bytes = Vec::new();
    for token in key {
        let value = match token.kind {
            Kind::Param(number) => params.get(number - 1)?.clone(),
            Kind::Number => Value::Integer(token.text.parse().ok()?),
            Kind::Text => Value::Text(token.text.clone()),
            _ => return None,
        };
        match value {
            Value::Text(text) => bytes.extend(text.bytes()),
            Value::Integer(small @ 0..128) => bytes.push(small as u8),
            // MessagePack has a mark for each of the widths 1, 2, 4 and 8.
            Value::Integer(number @ 128..) => {
                let power = (number.ilog2() / 8 + 1).next_power_of_two().ilog2();
                bytes.push(0xcc + power as u8);
                bytes.extend(&number.to_be_bytes()[8 - (1 << power)..]);
            }
            _ => return None,
        }
    }
    Some(murmur3(&bytes) % count + 1)
}

fn murmur3(bytes: &[u8]) -> u32 {
    let mut hash = 13_u32;
    for chunk in bytes.chunks(4) {
        let word = chunk
            .iter()
            .rfold(0, |word, byte| word << 8 | u32::from(*byte));
        hash ^= word
            .wrapping_mul(0xcc9e_2d51)
            .rotate_left(15)
            .wrapping_mul(0x1b87_3593);
        if chunk.len() == 4 {
            hash = hash
                .rotate_left(13)
                .wrapping_mul(5)
                .wrapping_add(0xe654_6b64);
        }
    }
    hash ^= bytes.len() as u32;
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}
