//! Computes the bucket of the values of a distribution key: encodes them as the server hashes them, in MessagePack with
//! Tarantool's extensions, and hashes the result.

use chrono::{DateTime, FixedOffset};

use crate::error::{Error, ErrorKind, Result};
use crate::picodata::discovery::release;
use crate::value::ValueRef;
use crate::value::decimal::Decimal;

/// The seed of the hash.
const SEED: u32 = 13;

/// The types of MessagePack extensions (Tarantool, `mp_extension_types.h`).
const EXT_DECIMAL: u8 = 1;
const EXT_UUID: u8 = 2;
const EXT_DATETIME: u8 = 4;

/// The most digits, in total and after the point, that a decimal has on the server. A longer one is rounded or
/// refused there, so its bucket is not known here.
const DECIMAL_DIGITS: usize = 38;

/// The type of a column that can be in a distribution key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum KeyType {
    Boolean,
    Integer,
    Text,
    Double,
    Datetime,
    Decimal,
    Uuid,
}

impl KeyType {
    /// Returns the type with this OID in PostgreSQL's catalogue, which a statement's description contains.
    pub(crate) fn from_oid(oid: u64) -> Option<Self> {
        Some(match oid {
            16 => KeyType::Boolean,
            20 => KeyType::Integer,
            25 => KeyType::Text,
            701 => KeyType::Double,
            1184 => KeyType::Datetime,
            1700 => KeyType::Decimal,
            2950 => KeyType::Uuid,
            _ => return None,
        })
    }

    /// Returns the type with this name in `_pico_table`'s format.
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "boolean" => KeyType::Boolean,
            "integer" | "unsigned" => KeyType::Integer,
            "string" => KeyType::Text,
            "double" => KeyType::Double,
            "datetime" => KeyType::Datetime,
            "decimal" => KeyType::Decimal,
            "uuid" => KeyType::Uuid,
            _ => return None,
        })
    }

    fn as_str(self) -> &'static str {
        match self {
            KeyType::Boolean => "boolean",
            KeyType::Integer => "integer",
            KeyType::Text => "string",
            KeyType::Double => "double",
            KeyType::Datetime => "datetime",
            KeyType::Decimal => "decimal",
            KeyType::Uuid => "uuid",
        }
    }
}

/// How a server hashes a double that is not an integer. All servers hash an integral double as that integer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum DoubleForm {
    /// As MessagePack: 0xcb and the eight bytes. Observed on 25.5.7.
    #[default]
    Marked,
    /// The eight bytes alone, as in picopyn. Observed on 26.1.5. The hash is Tarantool's (`tuple_hash_field`), so a
    /// Picodata 26 that is built with the Tarantool of 25 has the other form. No outcome may depend on it.
    Bare,
}

impl DoubleForm {
    /// Returns the form that a server of this version (`25.5.7`) uses. An unknown version counts as an old one.
    pub(crate) fn of_version(version: &str) -> Self {
        match release(version) >= (26, 1) {
            true => DoubleForm::Bare,
            false => DoubleForm::Marked,
        }
    }
}

/// Returns the bucket, from 1 to `bucket_count`, of a key with these values, in the order of the key's columns.
///
/// # Errors
///
/// [`ErrorKind::Conversion`] if the bucket of a value is not known: the value is of another type than its column, or
/// a decimal that the server would round. The error names the first such value, counted from 1.
/// [`ErrorKind::Misuse`] if there is no value, or no bucket.
pub(crate) fn bucket_id<'v>(
    values: impl IntoIterator<Item = (ValueRef<'v>, KeyType)>,
    bucket_count: u64,
    doubles: DoubleForm,
) -> Result<u64> {
    let what = |index| format!("value {} of the sharding key", index + 1);
    bucket_id_of(values, bucket_count, doubles, what)
}

/// Returns the least integer from 1 on of each bucket, in the order of the buckets.
///
/// # Errors
///
/// [`ErrorKind::Config`] if there are too many buckets.
pub(super) fn integer_keys(bucket_count: u64) -> Result<Vec<i64>> {
    const MOST_BUCKETS: u64 = 1 << 20;
    if bucket_count > MOST_BUCKETS {
        let text =
            format!("the option exactly_once supports only tiers of up to {MOST_BUCKETS} buckets");
        return Err(Error::new(ErrorKind::Config, text));
    }
    let (mut keys, mut missing, mut key) = (vec![0; bucket_count as usize], bucket_count, 0);
    while missing > 0 {
        key += 1;
        let bucket = bucket_id(
            [(ValueRef::Int(key), KeyType::Integer)],
            bucket_count,
            DoubleForm::default(),
        )?;
        if let Some(place @ 0) = keys.get_mut(bucket as usize - 1) {
            (*place, missing) = (key, missing - 1);
        }
    }
    Ok(keys)
}

/// Like `bucket_id`, but `what` names the value in an error, given its index, counted from 0.
pub(super) fn bucket_id_of<'v>(
    values: impl IntoIterator<Item = (ValueRef<'v>, KeyType)>,
    bucket_count: u64,
    doubles: DoubleForm,
    what: impl Fn(usize) -> String,
) -> Result<u64> {
    let mut bytes = Vec::with_capacity(64);
    let mut count = 0;
    for (value, key_type) in values {
        encode(value, key_type, doubles, &mut bytes).ok_or_else(|| {
            Error::new(
                ErrorKind::Conversion,
                format!(
                    "{} is a {}, for which no bucket can be computed in a column of type {}",
                    what(count),
                    value.type_name(),
                    key_type.as_str()
                ),
            )
        })?;
        count += 1;
    }
    if count == 0 {
        return Err(Error::new(ErrorKind::Misuse, "the sharding key is empty"));
    }
    u64::from(murmur3_32(&bytes, SEED))
        .checked_rem(bucket_count)
        .map(|remainder| remainder + 1)
        .ok_or_else(|| Error::new(ErrorKind::Misuse, "the tier has no buckets"))
}

/// Appends a value. Returns `None` if it does not fit the type.
fn encode(
    value: ValueRef<'_>,
    key_type: KeyType,
    doubles: DoubleForm,
    out: &mut Vec<u8>,
) -> Option<()> {
    match (key_type, value.untyped()) {
        (_, ValueRef::Null) => out.push(0xc0),
        (KeyType::Boolean, ValueRef::Bool(value)) => out.push(if value { 0xc3 } else { 0xc2 }),
        (KeyType::Integer, ValueRef::Int(value)) => integer(value.into(), out),
        // Text is hashed without its MessagePack header.
        (KeyType::Text, ValueRef::Text(value)) => out.extend_from_slice(value.as_bytes()),
        (KeyType::Double, ValueRef::Float(value)) => double(value, doubles, out),
        (KeyType::Double, ValueRef::Int(value)) => double(value as f64, doubles, out),
        (KeyType::Datetime, ValueRef::Timestamp(value)) => datetime(value, out),
        (KeyType::Decimal, ValueRef::Decimal(value)) => decimal(value, out)?,
        (KeyType::Decimal, ValueRef::Int(value)) => decimal(&value.to_string(), out)?,
        (KeyType::Uuid, ValueRef::Uuid(value)) => extension(EXT_UUID, value.as_bytes(), out),
        _ => return None,
    }
    Some(())
}

/// Appends the shortest form of an integer from -2^63 to 2^64 - 1.
fn integer(value: i128, out: &mut Vec<u8>) {
    // The casts lose nothing, given the range of each arm.
    match value {
        0..=0x7f => out.push(value as u8),
        -32..=-1 => out.push(value as i8 as u8),
        0x80..=0xff => out.extend([0xcc, value as u8]),
        0x100..=0xffff => tagged(0xcd, &(value as u16).to_be_bytes(), out),
        0x1_0000..=0xffff_ffff => tagged(0xce, &(value as u32).to_be_bytes(), out),
        0x1_0000_0000.. => tagged(0xcf, &(value as u64).to_be_bytes(), out),
        -0x80..=-33 => out.extend([0xd0, value as i8 as u8]),
        -0x8000..=-0x81 => tagged(0xd1, &(value as i16).to_be_bytes(), out),
        -0x8000_0000..=-0x8001 => tagged(0xd2, &(value as i32).to_be_bytes(), out),
        _ => tagged(0xd3, &(value as i64).to_be_bytes(), out),
    }
}

fn tagged(tag: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(tag);
    out.extend_from_slice(bytes);
}

fn double(value: f64, form: DoubleForm, out: &mut Vec<u8>) {
    const TWO_63: f64 = 9_223_372_036_854_775_808.0;
    if value.trunc() == value && (-TWO_63..2.0 * TWO_63).contains(&value) {
        return integer(value as i128, out);
    }
    if form == DoubleForm::Marked {
        out.push(0xcb);
    }
    out.extend_from_slice(&value.to_be_bytes());
}

fn extension(kind: u8, payload: &[u8], out: &mut Vec<u8>) {
    match payload.len() {
        1 => out.push(0xd4),
        2 => out.push(0xd5),
        4 => out.push(0xd6),
        8 => out.push(0xd7),
        16 => out.push(0xd8),
        // No payload here is longer than 30 bytes.
        length => out.extend([0xc7, length as u8]),
    }
    out.push(kind);
    out.extend_from_slice(payload);
}

/// Appends a point in time in UTC, to the microsecond, which is the precision of the protocol.
fn datetime(value: DateTime<FixedOffset>, out: &mut Vec<u8>) {
    let nanoseconds = value.timestamp_subsec_micros().min(999_999) * 1000;
    let mut payload = value.timestamp().to_le_bytes().to_vec();
    if nanoseconds > 0 {
        payload.extend_from_slice(&nanoseconds.to_le_bytes());
        // The offset from UTC and the number of the zone's name.
        payload.extend_from_slice(&[0; 4]);
    }
    extension(EXT_DATETIME, &payload, out);
}

/// Appends the scale as MessagePack, then the digits, two per byte, with the sign in the last half byte. The sessions
/// send a number in plain digits, and the server hashes what arrives: `1E+2` is hashed as `100`, and `-0` as `0`.
fn decimal(text: &str, out: &mut Vec<u8>) -> Option<()> {
    let number = Decimal::parse(text)?;
    let mut digits: Vec<u8> = number.digits().skip_while(|digit| *digit == 0).collect();
    let is_zero = digits.is_empty();
    let places = i32::try_from(number.fraction.len()).ok()?;
    let exponent = number.exponent.checked_sub(places)?;
    let zeros = if is_zero { 1 } else { exponent.max(0) as usize };
    let scale = -i64::from(exponent.min(0));
    if scale > DECIMAL_DIGITS as i64 || digits.len().checked_add(zeros)? > DECIMAL_DIGITS {
        return None;
    }
    digits.extend(std::iter::repeat_n(0, zeros));
    digits.push(if number.is_negative && !is_zero {
        0xd
    } else {
        0xc
    });
    if digits.len() % 2 == 1 {
        digits.insert(0, 0);
    }
    let mut payload = Vec::with_capacity(1 + digits.len() / 2);
    integer(scale.into(), &mut payload);
    payload.extend(digits.as_chunks::<2>().0.iter().map(|[a, b]| a << 4 | b));
    extension(EXT_DECIMAL, &payload, out);
    Some(())
}

/// MurmurHash3, the 32-bit variant for x86 (Austin Appleby, public domain, 2011).
fn murmur3_32(bytes: &[u8], seed: u32) -> u32 {
    let (blocks, tail) = bytes.as_chunks::<4>();
    let mut hash = seed;
    for block in blocks {
        hash ^= scramble(u32::from_le_bytes(*block));
        hash = hash
            .rotate_left(13)
            .wrapping_mul(5)
            .wrapping_add(0xe654_6b64);
    }
    if !tail.is_empty() {
        let last = tail
            .iter()
            .rev()
            .fold(0, |word, byte| word << 8 | u32::from(*byte));
        hash ^= scramble(last);
    }
    // The algorithm counts the length modulo 2^32.
    hash ^= bytes.len() as u32;
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}

fn scramble(word: u32) -> u32 {
    word.wrapping_mul(0xcc9e_2d51)
        .rotate_left(15)
        .wrapping_mul(0x1b87_3593)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the test vectors: the type, the key, and the bucket that a server of version 25.5.7 gave it.
    fn vectors() -> Vec<(String, String, u64)> {
        let text = include_str!("../../../tests/data/picodata-bucket-vectors.csv");
        let mut rows = Vec::new();
        for line in text.lines().skip(1) {
            let (kind, rest) = match line.strip_prefix('"') {
                Some(quoted) => quoted.split_once("\",").unwrap(),
                None => line.split_once(',').unwrap(),
            };
            let (key, bucket) = rest.rsplit_once(',').unwrap();
            rows.push((kind.to_owned(), key.to_owned(), bucket.parse().unwrap()));
        }
        rows
    }

    fn value<'t>(kind: &str, text: &'t str) -> (ValueRef<'t>, KeyType) {
        match kind {
            "boolean" => (ValueRef::Bool(text == "true"), KeyType::Boolean),
            "integer" => (ValueRef::Int(text.parse().unwrap()), KeyType::Integer),
            "text" => (ValueRef::Text(text), KeyType::Text),
            "double" => (ValueRef::Float(text.parse().unwrap()), KeyType::Double),
            "decimal" => (ValueRef::Decimal(text), KeyType::Decimal),
            "uuid" => (ValueRef::Uuid(text.parse().unwrap()), KeyType::Uuid),
            "datetime" => {
                let time = DateTime::parse_from_rfc3339(text).unwrap();
                (ValueRef::Timestamp(time), KeyType::Datetime)
            }
            other => panic!("{other}"),
        }
    }

    #[test]
    fn every_vector_gives_its_bucket() {
        let rows = vectors();
        assert_eq!(rows.len(), 140);
        for (kinds, key, expected) in &rows {
            // A text key may contain a `|`, so the key is split only if there are several columns.
            let kinds: Vec<_> = kinds.split(',').collect();
            let parts = key.splitn(kinds.len(), '|');
            let values = kinds
                .iter()
                .zip(parts)
                .map(|(kind, text)| value(kind, text));
            let bucket = bucket_id(values, 3000, DoubleForm::default()).unwrap();
            assert_eq!(bucket, *expected, "{kinds:?} {key}");
        }
    }

    #[test]
    fn the_newer_hash_differs_only_for_fractions() {
        let newer = DoubleForm::of_version("26.1.1");
        let mut differ = 0;
        for (kinds, key, expected) in vectors() {
            if kinds.contains(',') {
                continue;
            }
            let bucket = bucket_id([value(&kinds, &key)], 3000, newer).unwrap();
            let fractional =
                kinds == "double" && key.parse::<f64>().is_ok_and(|v| v.fract() != 0.0);
            if fractional {
                differ += usize::from(bucket != expected);
            } else {
                assert_eq!(bucket, expected, "{kinds} {key}");
            }
        }
        assert!(differ > 10, "{differ}");
        let mut bytes = Vec::new();
        double(0.5, DoubleForm::Bare, &mut bytes);
        assert_eq!(bytes, [0x3f, 0xe0, 0, 0, 0, 0, 0, 0]);
    }

    #[test]
    fn versions_are_distinguished() {
        for (version, form) in [
            ("25.5.7", DoubleForm::Marked),
            ("25.6.0", DoubleForm::Marked),
            ("26.0.9", DoubleForm::Marked),
            ("26.1.0", DoubleForm::Bare),
            ("26.1.1-0-g1234", DoubleForm::Bare),
            ("27.0", DoubleForm::Bare),
            ("", DoubleForm::Marked),
            ("devel", DoubleForm::Marked),
        ] {
            assert_eq!(DoubleForm::of_version(version), form, "{version}");
        }
    }

    fn encoded(value: ValueRef<'_>, key_type: KeyType) -> Option<Vec<u8>> {
        let mut out = Vec::new();
        encode(value, key_type, DoubleForm::default(), &mut out).map(|()| out)
    }

    #[test]
    fn integers_take_their_shortest_form() {
        // The bounds of each form in the MessagePack specification.
        let table: [(i64, &[u8]); 17] = [
            (0, &[0]),
            (127, &[0x7f]),
            (128, &[0xcc, 0x80]),
            (255, &[0xcc, 0xff]),
            (256, &[0xcd, 1, 0]),
            (65_535, &[0xcd, 0xff, 0xff]),
            (65_536, &[0xce, 0, 1, 0, 0]),
            (0xffff_ffff, &[0xce, 0xff, 0xff, 0xff, 0xff]),
            (0x1_0000_0000, &[0xcf, 0, 0, 0, 1, 0, 0, 0, 0]),
            (-1, &[0xff]),
            (-32, &[0xe0]),
            (-33, &[0xd0, 0xdf]),
            (-128, &[0xd0, 0x80]),
            (-129, &[0xd1, 0xff, 0x7f]),
            (-32_769, &[0xd2, 0xff, 0xff, 0x7f, 0xff]),
            (-2_147_483_648, &[0xd2, 0x80, 0, 0, 0]),
            (i64::MIN, &[0xd3, 0x80, 0, 0, 0, 0, 0, 0, 0]),
        ];
        for (value, bytes) in table {
            let encoded = encoded(ValueRef::Int(value), KeyType::Integer).unwrap();
            assert_eq!(encoded, bytes, "{value}");
        }
    }

    #[test]
    fn doubles_that_are_integers_are_hashed_as_such() {
        let bytes = |value| encoded(ValueRef::Float(value), KeyType::Double).unwrap();
        assert_eq!(bytes(5.0), [5]);
        assert_eq!(bytes(-0.0), [0]);
        assert_eq!(bytes(1.8e19)[0], 0xcf);
        assert_eq!(
            bytes(9_223_372_036_854_775_808.0),
            [0xcf, 0x80, 0, 0, 0, 0, 0, 0, 0]
        );
        assert_eq!(bytes(18_446_744_073_709_551_616.0)[0], 0xcb);
        assert_eq!(bytes(-1e300)[0], 0xcb);
        assert_eq!(bytes(f64::INFINITY)[0], 0xcb);
        assert_eq!(bytes(f64::NAN)[0], 0xcb);
        assert_eq!(
            encoded(ValueRef::Int(5), KeyType::Double).unwrap(),
            bytes(5.0)
        );
    }

    #[test]
    fn decimals_keep_their_digits() {
        let text = |text| encoded(ValueRef::Decimal(text), KeyType::Decimal);
        let table: [(&str, Option<&[u8]>); 21] = [
            ("1", Some(&[0xd5, 1, 0, 0x1c])),
            ("1.0", Some(&[0xc7, 3, 1, 1, 0x01, 0x0c])),
            ("-1", Some(&[0xd5, 1, 0, 0x1d])),
            ("+001", Some(&[0xd5, 1, 0, 0x1c])),
            ("12", Some(&[0xc7, 3, 1, 0, 0x01, 0x2c])),
            (".5", Some(&[0xd5, 1, 1, 0x5c])),
            ("5.", Some(&[0xd5, 1, 0, 0x5c])),
            ("0.00", Some(&[0xd5, 1, 2, 0x0c])),
            ("1E-10", Some(&[0xd5, 1, 10, 0x1c])),
            ("1e+2", Some(&[0xc7, 3, 1, 0, 0x10, 0x0c])),
            ("1E38", None),
            ("1E-39", None),
            ("123456789012345678901234567890123456789", None),
            ("1E999999999999", None),
            ("1E2147483648", None),
            ("0.1E-2147483648", None),
            ("NaN", None),
            ("", None),
            (".", None),
            ("-", None),
            ("1,5", None),
        ];
        for (written, bytes) in table {
            assert_eq!(text(written).as_deref(), bytes, "{written}");
        }
        assert_eq!(
            encoded(ValueRef::Int(-1), KeyType::Decimal),
            text("-1"),
            "an integer becomes a decimal in the server"
        );
        assert!(text("12345678901234567890123456789012345678").is_some());
    }

    #[test]
    fn decimals_in_plain_digits_have_no_exponent() {
        let plain = |text: &str| {
            let mut out = Vec::new();
            decimal(text, &mut out).map(|()| out)
        };
        assert_eq!(plain("1E+2"), plain("100"));
        assert_eq!(plain("0E+5"), plain("0"));
        assert_eq!(plain("-0.0"), plain("0.0"));
        assert_eq!(plain("1E+38"), None);
        assert_eq!(plain("1E+2147483647"), None);
    }

    #[test]
    fn a_time_is_hashed_as_the_same_moment_in_utc() {
        let time = |text| {
            let time = DateTime::parse_from_rfc3339(text).unwrap();
            encoded(ValueRef::Timestamp(time), KeyType::Datetime).unwrap()
        };
        assert_eq!(time("1970-01-01T00:00:00Z")[..2], [0xd7, 4]);
        assert_eq!(time("1970-01-01T00:00:00.5Z")[..2], [0xd8, 4]);
        assert_eq!(
            time("2024-02-29T12:00:00+03:00"),
            time("2024-02-29T09:00:00Z")
        );
        assert_eq!(
            time("2024-02-29T12:00:00.000000999Z"),
            time("2024-02-29T12:00:00Z")
        );
    }

    #[test]
    fn a_value_of_another_type_has_no_bucket() {
        for (value, key_type) in [
            (ValueRef::Text("1"), KeyType::Integer),
            (ValueRef::Float(1.0), KeyType::Integer),
            (ValueRef::Int(1), KeyType::Text),
            (ValueRef::Float(1.0), KeyType::Decimal),
            (ValueRef::Bool(true), KeyType::Integer),
            (ValueRef::Blob(b"a"), KeyType::Text),
        ] {
            assert_eq!(encoded(value, key_type), None, "{value:?} {key_type:?}");
        }
        let error = bucket_id(
            [
                (ValueRef::Null, KeyType::Text),
                (ValueRef::Text("s3cret"), KeyType::Uuid),
            ],
            3000,
            DoubleForm::default(),
        )
        .unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Conversion);
        assert_eq!(
            error.message(),
            "value 2 of the sharding key is a text, for which no bucket can be computed in a column of type uuid"
        );
    }

    #[test]
    fn no_value_and_no_bucket_are_misuses() {
        for (values, count) in [
            (vec![], 3000),
            (vec![(ValueRef::Int(1), KeyType::Integer)], 0),
        ] {
            let error = bucket_id(values, count, DoubleForm::default()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::Misuse);
        }
    }

    /// The number by which SMHasher verifies an implementation (its `VerificationTest`): the hash
    /// of the hashes of the first 0, 1, …, 255 bytes of a sequence that counts up, each with the
    /// seed 256 minus its length.
    #[test]
    fn it_is_the_hash_that_smhasher_verifies() {
        let key: Vec<u8> = (0..=255).collect();
        let hashes: Vec<u8> = (0..256_u32)
            .flat_map(|length| murmur3_32(&key[..length as usize], 256 - length).to_le_bytes())
            .collect();
        assert_eq!(murmur3_32(&hashes, 0), 0xb0f5_7ee3);
    }

    #[test]
    fn known_hashes() {
        for (text, seed, hash) in [
            ("", 0, 0),
            ("", 1, 0x514e_28b7),
            ("", 0xffff_ffff, 0x81f1_6f39),
            ("test", 0, 0xba6b_d213),
            ("Hello, world!", 0, 0xc036_3e43),
            (
                "The quick brown fox jumps over the lazy dog",
                0x9747_b28c,
                0x2fa8_26cd,
            ),
        ] {
            assert_eq!(murmur3_32(text.as_bytes(), seed), hash, "{text:?} {seed}");
        }
    }
}
