//! Functions of numbers, and random values.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use ring::rand::{SecureRandom, SystemRandom};
use uuid::{Builder, Variant, Version};

use crate::embedded::node::functions::value::{Answer, Value, fixed};

pub(super) fn bit_xor(arguments: &[Value<'_>]) -> Answer {
    let [left, right] = fixed(arguments)?;
    Ok(Value::Integer(left.integer()? ^ right.integer()?))
}

pub(super) fn cotangent(arguments: &[Value<'_>]) -> Answer {
    let [angle] = fixed(arguments)?;
    match angle.real()?.tan() {
        tangent if tangent == 0.0 || tangent.is_nan() => Err("this angle has no cotangent".into()),
        tangent => Ok(Value::Real(1.0 / tangent)),
    }
}

/// Returns a float from 0 up to 1, without 1.
pub(super) fn random(_: &[Value<'_>]) -> Answer {
    Ok(Value::Real(fastrand::f64()))
}

pub(super) fn uuid_4(_: &[Value<'_>]) -> Answer {
    Ok(uuid(random_bytes()?, Version::Random))
}

/// Returns a UUID that begins with the time, and is greater than the earlier ones of this process (RFC 9562, 6.2).
pub(super) fn uuid_7(_: &[Value<'_>]) -> Answer {
    /// The milliseconds since 1970, and a counter of 12 bits.
    static LAST: AtomicU64 = AtomicU64::new(0);
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    LAST.fetch_max((now.as_millis() as u64) << 12, Ordering::Relaxed);
    let stamp = LAST.fetch_add(1, Ordering::Relaxed);
    let mut bytes = random_bytes()?;
    // The version is between the two.
    bytes[..8].copy_from_slice(&((stamp >> 12) << 16 | stamp & 0xfff).to_be_bytes());
    Ok(uuid(bytes, Version::SortRand))
}

fn random_bytes() -> Answer<[u8; 16]> {
    let mut bytes = [0; 16];
    (SystemRandom::new().fill(&mut bytes))
        .map_err(|_| "cannot get random bytes from the system")?;
    Ok(bytes)
}

/// Writes a UUID as Django stores it: 32 digits.
fn uuid(bytes: [u8; 16], version: Version) -> Value<'static> {
    let uuid = Builder::from_bytes(bytes)
        .with_variant(Variant::RFC4122)
        .with_version(version);
    uuid.into_uuid().simple().to_string().into()
}
