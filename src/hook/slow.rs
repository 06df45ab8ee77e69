//! A report as a line of the log of slow statements.

use crate::hook::report::{Report, name_of};

/// Returns the line, in which no text of the program or the server has a control character.
pub(super) fn line(report: &Report<'_>) -> String {
    let mut parts = vec![
        format!("duration={:.3?}", report.duration),
        format!("wait={:.3?}", report.wait),
        format!("node={}", report.node),
        format!("retries={}", report.retries),
        format!("returned={}", report.rows_returned),
    ];
    parts.extend(report.rows_changed.map(|rows| format!("changed={rows}")));
    parts.extend((report.sets != 1).then(|| format!("sets={}", report.sets)));
    if let (Some(error), Some(shown)) = (report.error, report.shown_error()) {
        parts.push(format!(
            "outcome={} error={shown:?}",
            name_of(error.outcome())
        ));
    }
    let params = report.shown_params().into_iter();
    parts.extend(params.map(|(name, value)| format!("parameter.{name}={value:?}")));
    let plain = format!(
        "slow statement: {}: {}",
        parts.join(" "),
        report.shown_sql()
    );
    let mut line = String::with_capacity(plain.len());
    for letter in plain.chars() {
        match letter.is_control() {
            true => line.extend(letter.escape_default()),
            false => line.push(letter),
        }
    }
    line
}
