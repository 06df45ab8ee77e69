//! The value of the option `quota`.

/// What a message says that the value should be.
pub(crate) const QUOTA_FORM: &str = "auto, or a size of at least 1MiB, such as 500MB or 2GiB";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quota {
    /// It follows from the memory.
    Automatic,
    Bytes(u64),
}

/// A unit is decimal with a `B` alone, and otherwise binary, as for coreutils.
pub(crate) fn parse_quota(text: &str) -> Option<Quota> {
    let text = text.trim().to_ascii_lowercase();
    if text == "auto" {
        return Some(Quota::Automatic);
    }
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number: f64 = text.strip_suffix(unit)?.parse().ok()?;
    let factor = match unit.trim_start().as_bytes() {
        [] | b"b" => 1.0,
        [letter, rest @ ..] => {
            let (power, _) = (1..).zip(b"kmgt").find(|(_, one)| *one == letter)?;
            match rest {
                b"b" => 1000f64.powi(power),
                [] | b"i" | b"ib" => 1024f64.powi(power),
                _ => return None,
            }
        }
    };
    let bytes = (number * factor).round() as u64;
    (1 << 20..1 << 53)
        .contains(&bytes)
        .then_some(Quota::Bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_people_write_them() {
        for (text, bytes) in [
            ("2097152", 2 << 20),
            ("500MB", 500_000_000),
            (" 1.5 GiB ", 3 << 29),
            ("512Mi", 512 << 20),
            ("2g", 2 << 30),
        ] {
            assert_eq!(parse_quota(text), Some(Quota::Bytes(bytes)), "{text}");
        }
        assert_eq!(parse_quota("Auto"), Some(Quota::Automatic));
        for text in ["", "0", "500", "GB", "-1G", "1e9", "1,5G", "2 é", "99999T"] {
            assert_eq!(parse_quota(text), None, "{text}");
        }
    }
}
