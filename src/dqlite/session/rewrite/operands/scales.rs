//! A TEXT column has one number as `1.5`, `1.50` or `1.500`. A test for equality lists them all, so that it agrees with `<=` and `>=`,
//! and still uses an index.

use crate::value::decimal::exact_integer;

/// The most zeros at the end of a fraction. `rust_decimal` has up to 28 places, and MySQL 30.
const ZEROS: usize = 30;

/// Reports whether a decimal number is written as languages write it: without a plus, an exponent or a zero too many before it.
pub(super) fn is_usual(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|one| one.is_ascii_digit());
    is_digits(whole) && is_digits(fraction) && (whole == "0" || !whole.starts_with('0'))
}

/// Reports whether a numeric column takes all its scales for one number. It reads a text with a point as a float, and 2^53 + 1 is none.
pub(super) fn is_safe(text: &str) -> bool {
    let is_float = |whole: i64| whole as f64 as i128 == i128::from(whole);
    is_usual(text) && exact_integer(text).is_none_or(is_float)
}

fn zeros() -> impl Iterator<Item = String> {
    (1..=ZEROS).map(|count| "0".repeat(count))
}

/// Returns the other scales of the parameter `name`, whose value is `text`, each after a comma.
pub(super) fn others(text: &str, name: &str) -> String {
    let starts = match text.contains('.') {
        _ if !is_usual(text) => vec![],
        _ if exact_integer(text) == Some(0) => vec!["'0.'".to_owned(), "'-0.'".to_owned()],
        true => vec![format!("rtrim({name},'0')")],
        false if is_safe(text) => vec![format!("{name}||'.'")],
        false => vec![],
    };
    let mut all = String::new();
    for start in starts {
        all.extend(is_safe(text).then(|| format!(",rtrim({start},'.')")));
        all.extend(zeros().map(|zeros| format!(",{start}||'{zeros}'")));
    }
    all
}

/// Like [`others`], for the numbers in the table `given` that are [safe](is_safe). The text continues a query.
pub(super) fn of_given() -> String {
    let ends = String::from_iter(zeros().map(|zeros| format!(",('{zeros}')")));
    // The LIMIT keeps it from computing `t` for each end.
    format!(
        " UNION ALL SELECT rtrim(t||column1,'.') FROM (SELECT rtrim(v||substr('.',1+instr(v,'.')),'0') t FROM given \
         WHERE kind IN ('s','ns') UNION ALL SELECT column1 FROM (VALUES('0.'),('-0.')) \
         WHERE (SELECT 1 FROM given WHERE kind='ns' AND trim(v,'-.0')='') LIMIT -1) CROSS JOIN (VALUES(''){ends})"
    )
}
