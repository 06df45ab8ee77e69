//! Reads a statement and its parameters from what `marshal.dumps((sql, parameters), 2)` returns.
//!
//! For so few values, marshal takes a third of the time of pickle. Its version 2 has no references between objects.

use crate::ffi::status::{Failure, FfiResult};
use crate::ffi::view::is_ascii;
use crate::value::ValueRef;
use crate::value::params::with_places;

/// A large integer has digits of 15 bits, so five hold any of 64 bits.
const DIGIT_BITS: u32 = 15;
const MOST_DIGITS: u32 = 5;

/// Passes the statement in `bytes` to `run`. Other bytes may follow it.
pub(super) fn with_statement<R>(
    bytes: &[u8],
    run: impl FnOnce(&str, &[ValueRef<'_>]) -> FfiResult<R>,
) -> FfiResult<R> {
    let mut reader = Reader(bytes);
    let (Some(2), Some(ValueRef::Text(sql)), Some(count)) =
        (reader.tuple(), reader.value(), reader.tuple())
    else {
        return Err(unexpected());
    };
    with_places(count, |params| {
        for param in &mut *params {
            *param = reader.value().ok_or_else(unexpected)?;
        }
        run(sql, params)
    })
}

/// The bytes that are left.
struct Reader<'b>(&'b [u8]);

impl<'b> Reader<'b> {
    /// Reads the start of a tuple, and returns the number of its items.
    fn tuple(&mut self) -> Option<usize> {
        let (code, count) = (self.take()?, self.length()?);
        (code == *b"(").then_some(count)
    }

    fn value(&mut self) -> Option<ValueRef<'b>> {
        Some(match &self.take()? {
            b"N" => ValueRef::Null,
            b"T" => ValueRef::Bool(true),
            b"F" => ValueRef::Bool(false),
            b"i" => ValueRef::Int(i32::from_le_bytes(self.take()?).into()),
            b"l" => ValueRef::Int(self.large_integer()?),
            b"g" => ValueRef::Float(f64::from_le_bytes(self.take()?)),
            b"u" => ValueRef::Text(self.text()?),
            b"s" => ValueRef::Blob(self.bytes()?),
            _ => return None,
        })
    }

    /// Reads the number of digits, which has the sign, and then the digits, lowest first.
    fn large_integer(&mut self) -> Option<i64> {
        let digits = i32::from_le_bytes(self.take()?);
        if digits.unsigned_abs() > MOST_DIGITS {
            return None;
        }
        let mut magnitude = 0;
        for place in 0..digits.unsigned_abs() {
            magnitude += i128::from(u16::from_le_bytes(self.take()?)) << (DIGIT_BITS * place);
        }
        i64::try_from(magnitude * i128::from(digits.signum())).ok()
    }

    fn text(&mut self) -> Option<&'b str> {
        let bytes = self.bytes()?;
        match is_ascii(bytes) {
            // SAFETY: ASCII is UTF-8.
            true => Some(unsafe { std::str::from_utf8_unchecked(bytes) }),
            false => std::str::from_utf8(bytes).ok(),
        }
    }

    fn bytes(&mut self) -> Option<&'b [u8]> {
        let length = self.length()?;
        self.0.split_off(..length)
    }

    /// Reads a number of bytes or of items, neither of which can exceed that of the bytes left.
    fn length(&mut self) -> Option<usize> {
        let length = u32::from_le_bytes(self.take()?) as usize;
        (length <= self.0.len()).then_some(length)
    }

    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }
}

#[cold]
fn unexpected() -> Failure {
    Failure::misuse(
        "the statement is not a text with a tuple of plain values, in version 2 of marshal",
    )
}
