//! The spellings of a date that have one meaning.

use std::borrow::Cow;

use chrono::{Datelike, NaiveDate};

/// Each has the year first, or the month as a word. When it parses, `%B` takes the short name too.
const FORMATS: [&str; 9] = [
    "%Y-%m-%d",
    "%Y/%m/%d",
    "%Y.%m.%d",
    "%d %B %Y",
    "%d %B, %Y",
    "%d. %B %Y",
    "%d-%B-%Y",
    "%B %d, %Y",
    "%B %d %Y",
];

/// Returns a text with the date at its beginning as `1990-02-03`, if that is one of the known spellings with a year of four digits.
pub(super) fn with_iso_date(text: &str) -> Cow<'_, str> {
    let read = |format| {
        let (date, rest) = NaiveDate::parse_and_remainder(text, format).ok()?;
        let mut numbers = text[..text.len() - rest.len()].split(|c: char| !c.is_ascii_digit());
        // A space of a format also matches nothing, which would make `May 2024` the 20th of May in the year 24.
        let has_year = numbers.any(|digits| digits.len() == 4 && digits.parse() == Ok(date.year()));
        let is_whole = rest.is_empty() || rest.starts_with([' ', 'T']);
        (has_year && is_whole).then(|| format!("{date}{rest}"))
    };
    (FORMATS.into_iter().find_map(read)).map_or(Cow::Borrowed(text), Cow::Owned)
}

/// Reports whether a text begins with a number that may be a day, a month or a year without its century.
pub(super) fn is_ambiguous(text: &str) -> bool {
    let digits = text.chars().take_while(char::is_ascii_digit).count();
    (1..=2).contains(&digits) && text[digits..].starts_with(['/', '.', '-', ' '])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_date_is_that_date() {
        let mut random = fastrand::Rng::with_seed(129);
        let spellings =
            "%F|%Y/%m/%d|%Y/%-m/%-d|%Y.%m.%d|%-d %b %Y|%d %B %Y|%d-%b-%Y|%b %-d, %Y|%B %-d %Y";
        for _ in 0..2000 {
            let date = NaiveDate::from_yo_opt(random.i32(1..=9999), random.u32(1..=365)).unwrap();
            for spelling in spellings.split('|') {
                for time in ["", " 13:45", "T13:45:00Z"] {
                    let text = format!("{}{time}", date.format(spelling));
                    assert_eq!(with_iso_date(&text), format!("{date}{time}"), "{text}");
                }
            }
        }
    }

    #[test]
    fn a_month_is_no_date() {
        for text in ["May 2024", "February 1990"] {
            assert_eq!(with_iso_date(text), text);
        }
    }

    #[test]
    fn a_short_year_stays_ambiguous() {
        for text in [
            "01-02-03",
            "90/02/03",
            "3 Feb 90",
            "03-Feb-90",
            "01/02/1990",
            "1.2.1990",
        ] {
            assert!(is_ambiguous(&with_iso_date(text)), "{text}");
        }
    }
}
