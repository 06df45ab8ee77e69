//! The number that PostgreSQL prints for a `real`: of those with the fewest digits that identify it, the nearest.
//!
//! Rust prints other digits for a few: it also accepts a number halfway to the next `real`, and rounds a tie up. The server does
//! neither (`src/common/f2s.c`).

/// The powers of ten whose products with a `real` are exact as doubles.
const EXACT_SCALES: [f64; 13] = [
    1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12,
];
/// So many digits identify any `real`.
const MOST_DIGITS: usize = 9;

/// Returns the double that the server's text of a `real` stands for.
pub(super) fn as_printed(real: f32) -> f64 {
    let size = real.abs();
    if size == 0.0 || !size.is_finite() {
        return real.into();
    }
    let [below, exact, above] = [size.next_down(), size, size.next_up()].map(f64::from);
    let low = (below + exact) / 2.0;
    let high = if size == f32::MAX {
        2.0 * exact - low
    } else {
        (exact + above) / 2.0
    };
    let identifies = |number: &f64| low < *number && *number < high;
    // Above a power of two the gap is wider, so the next number may do where the nearest does not.
    let by_places = |scale: &f64| {
        let nearest = (exact * scale).round_ties_even();
        [nearest / scale, (nearest + 1.0) / scale]
            .into_iter()
            .find(identifies)
    };
    let by_digits = |places: usize| {
        let text = format!("{exact:.places$e}").replace('.', "");
        let (digits, exponent) = text.split_once('e')?;
        let (nearest, exponent) = (
            digits.parse::<u64>().ok()?,
            exponent.parse::<i32>().ok()? - places as i32,
        );
        let number = |digits| format!("{digits}e{exponent}").parse().ok();
        (nearest..=nearest + 1).filter_map(number).find(identifies)
    };
    // From 2^24 on, several integers have the same `real`.
    let quick = (size < 16_777_216.0).then(|| EXACT_SCALES.iter().find_map(by_places));
    let found = quick
        .flatten()
        .or_else(|| (0..MOST_DIGITS).find_map(by_digits));
    found.unwrap_or(exact).copysign(real.into())
}
