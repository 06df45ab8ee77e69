//! Functions of texts. Lengths are numbers of characters.

use ring::digest::SHA1_FOR_LEGACY_USE_ONLY;
use sha2::Digest;

use crate::embedded::node::functions::statement::claim;
use crate::embedded::node::functions::value::{Answer, Value, fixed};

/// The bytes of the longest text that SQLite takes (`SQLITE_MAX_LENGTH`).
const LONGEST: usize = 1_000_000_000;

pub(super) fn pad_left(arguments: &[Value<'_>]) -> Answer {
    padded(arguments, true)
}

pub(super) fn pad_right(arguments: &[Value<'_>]) -> Answer {
    padded(arguments, false)
}

/// Fills a text up to a length, or cuts it there. A negative length is counted from its end.
fn padded(arguments: &[Value<'_>], is_left: bool) -> Answer {
    let [text, length, fill] = fixed(arguments)?;
    let (text, length, fill) = (text.text()?, length.integer()?, fill.text()?);
    let present = text.chars().count();
    let size = usize::try_from(length.unsigned_abs()).unwrap_or(usize::MAX);
    let length = if length < 0 {
        present.saturating_sub(size)
    } else {
        size
    };
    let (missing, each) = (length.saturating_sub(present), fill.chars().count());
    claim(text.len() + fill.len())?;
    if missing == 0 || each == 0 {
        return Ok(beginning(text, length).to_owned().into());
    }
    let rest = beginning(fill, missing % each);
    match is_left {
        true => joined("", (fill, missing / each), &[rest, text].concat()),
        false => joined(text, (fill, missing / each), rest),
    }
}

fn beginning(text: &str, characters: usize) -> &str {
    let end = text.char_indices().nth(characters);
    end.map_or(text, |(end, _)| &text[..end])
}

pub(super) fn repeat(arguments: &[Value<'_>]) -> Answer {
    let [text, count] = fixed(arguments)?;
    let count = usize::try_from(count.integer()?.max(0)).unwrap_or(usize::MAX);
    joined("", (text.text()?, count), "")
}

/// Returns two texts, with a repeated one between them. A lack of memory is an error, and does not end the node.
fn joined(before: &str, (part, count): (&str, usize), after: &str) -> Answer {
    let repeated = part.len().saturating_mul(count);
    let size = repeated.saturating_add(before.len() + after.len());
    let mut text = String::new();
    if size <= LONGEST {
        claim(size)?;
    }
    if size > LONGEST || text.try_reserve_exact(size).is_err() {
        return Err(format!(
            "the result would have {size} bytes, which is too long"
        ));
    }
    text.push_str(before);
    if repeated > 0 {
        text.push_str(part);
    }
    // SQLite cannot interrupt a function, so the part is doubled.
    while let done @ 1.. = text.len() - before.len()
        && done < repeated
    {
        text.extend_from_within(before.len()..before.len() + done.min(repeated - done));
    }
    text.push_str(after);
    Ok(text.into())
}

pub(super) fn reverse(arguments: &[Value<'_>]) -> Answer {
    let [text] = fixed(arguments)?;
    let text = text.text()?;
    claim(text.len())?;
    let mut reversed = String::with_capacity(text.len());
    reversed.extend(text.chars().rev());
    Ok(reversed.into())
}

pub(super) fn digest<D: Digest>(arguments: &[Value<'_>]) -> Answer {
    let [text] = fixed(arguments)?;
    Ok(hexadecimal(&D::digest(text.text()?)))
}

pub(super) fn sha1(arguments: &[Value<'_>]) -> Answer {
    let [text] = fixed(arguments)?;
    let digest = ring::digest::digest(&SHA1_FOR_LEGACY_USE_ONLY, text.text()?.as_bytes());
    Ok(hexadecimal(digest.as_ref()))
}

fn hexadecimal(bytes: &[u8]) -> Value<'static> {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    let text: String = digits
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect();
    text.into()
}
