//! The version in Cargo.toml as a number that can be compared.

/// major × 1,000,000 + minor × 1,000 + patch.
pub(crate) const VERSION: u32 = number(env!("CARGO_PKG_VERSION_MAJOR")) * 1_000_000
    + number(env!("CARGO_PKG_VERSION_MINOR")) * 1_000
    + number(env!("CARGO_PKG_VERSION_PATCH"));

const fn number(digits: &str) -> u32 {
    match u32::from_str_radix(digits, 10) {
        Ok(number) => number,
        Err(_) => panic!("a part of the version is not a number"),
    }
}

/// Reports whether a text such as `0.5.0` names this version or a later one.
pub(crate) fn is_at_least_own(version: &str) -> bool {
    let parts: Vec<_> = version
        .split('.')
        .map(|part| part.parse::<u32>().ok())
        .collect();
    let own = [
        VERSION / 1_000_000,
        VERSION / 1_000 % 1_000,
        VERSION % 1_000,
    ];
    version == env!("CARGO_PKG_VERSION") || *parts > own.map(Some)[..]
}
