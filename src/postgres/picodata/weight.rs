//! Whether a statement can keep an instance from answering anybody for long.
//!
//! One that can may be why its instance hangs or has died. So it is not cut off, and is sent to no other one:
//! [`Stream::may_be_cause`](crate::net::stream::Stream::may_be_cause).
//!
//! An instance stops a statement after `sql_vdbe_opcode_max` steps: 45,000, unless the statement, the session or ALTER SYSTEM says
//! otherwise. The first row that applies decides:
//!
//! | the statement | weight |
//! | --- | --- |
//! | reads no table | light |
//! | sets its own limit | by that limit |
//! | any other | unknown; if its instance falls silent, heavy where the session or the cluster allows many steps |

use crate::error::Result;
use crate::net::call::Call;
use crate::net::traffic::Weight;
use crate::pool::driver::{Session, read_rows};
use crate::sql::{Facts, Keyword, is_call, names};
use crate::value::ValueRef;

const OPTION: &str = "sql_vdbe_opcode_max";
/// So many steps take far less than the seconds after which a cluster lists an instance as offline.
const FEW_STEPS: u64 = 1_000_000;
/// Each has a line with the limit that applies: the first from 26.2 on (`explain_context` in `executor.rs`), and the second before
/// (`FullExplain` in `explain.rs`). They need no right.
const EXPLAINS: [&str; 2] = ["EXPLAIN (CONTEXT) SELECT 1", "EXPLAIN SELECT 1"];

pub(super) fn weight_of(sql: &str, facts: &Facts) -> Weight {
    let reads_rows =
        matches!(facts.verb, Keyword::Update | Keyword::Do) || is_call(sql) || names(sql, "from");
    if !reads_rows {
        return Weight::Light;
    }
    by_limit(sql).unwrap_or(Weight::Unknown)
}

/// Returns the weight that a text allows, if it sets the limit. 0 is none, and a parameter may be 0.
fn by_limit(text: &str) -> Option<Weight> {
    let text = names(text, OPTION).then(|| text.to_ascii_lowercase())?;
    let value = text.rsplit_once(OPTION)?.1.trim_start().strip_prefix('=')?;
    let digits = value
        .trim_start()
        .split(|one: char| !one.is_ascii_digit())
        .next()?;
    Some(match digits.parse() {
        Ok(1..=FEW_STEPS) => Weight::Light,
        _ => Weight::Heavy,
    })
}

/// Reports whether the session's `options` or the cluster say that a statement without a limit of its own may be heavy.
///
/// # Errors
///
/// The error that broke the connection.
pub(crate) fn allows_heavy(
    session: &mut dyn Session,
    options: Option<&str>,
    call: &Call<'_>,
) -> Result<bool> {
    let mut weight = options.and_then(by_limit);
    for explain in EXPLAINS {
        if weight.is_some() {
            break;
        }
        let read = read_rows(session, explain, call, |row| {
            if let [ValueRef::Text(line)] = row {
                weight = weight.or(by_limit(line));
            }
        });
        if session.is_broken() {
            read?;
        }
    }
    Ok(weight == Some(Weight::Heavy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_read_from_a_statement_an_option_or_a_plan() {
        for (text, weight) in [
            ("    sql_vdbe_opcode_max = 45000", Some(Weight::Light)),
            (
                "sql_vdbe_opcode_max=0,sql_motion_row_max=1",
                Some(Weight::Heavy),
            ),
            (
                "DELETE FROM t OPTION (SQL_VDBE_OPCODE_MAX = $1)",
                Some(Weight::Heavy),
            ),
            ("sql_vdbe_opcode_max = 1000001", Some(Weight::Heavy)),
            ("SELECT 'sql_vdbe_opcode_max' FROM t", None),
        ] {
            assert_eq!(by_limit(text), weight, "{text}");
        }
    }
}
