//! Whether a statement can keep an instance from answering anybody for long.
//!
//! An instance stops a statement after `sql_vdbe_opcode_max` steps: 45,000, unless the statement, the session or ALTER SYSTEM says
//! otherwise.

use crate::error::Result;
use crate::net::call::Call;
use crate::net::traffic::Weight;
use crate::pool::driver::{Session, read_rows};
use crate::postgres::options::ConnectOptions;
use crate::sql::{Facts, Keyword, is_call, names};
use crate::value::ValueRef;

const OPTION: &str = "sql_vdbe_opcode_max";
/// So many steps take far less than the seconds after which a cluster lists an instance as offline.
const FEW_STEPS: u64 = 1_000_000;
/// Each has a line with the limit that applies: the first from 26.2 on (`explain_context` in `executor.rs`), and the second before
/// (`FullExplain` in `explain.rs`). They need no right.
const EXPLAINS: [&str; 2] = ["EXPLAIN (CONTEXT) SELECT 1", "EXPLAIN SELECT 1"];

pub(super) fn weight_of(sql: &str, facts: &Facts, options: &ConnectOptions) -> Weight {
    let reads_rows =
        matches!(facts.verb, Keyword::Update | Keyword::Do) || is_call(sql) || names(sql, "from");
    if !reads_rows {
        return Weight::Light;
    }
    let of_session = || by_limit(options.options.as_deref()?);
    by_limit(sql).or_else(of_session).unwrap_or(Weight::Unknown)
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

/// Reports whether the cluster says that a statement without a limit of its own may be heavy.
///
/// # Errors
///
/// The error that broke the connection.
pub(crate) fn allows_heavy(session: &mut dyn Session, call: &Call<'_>) -> Result<bool> {
    let mut weight = None;
    for explain in EXPLAINS {
        let read = read_rows(session, explain, call, |row| {
            if let [ValueRef::Text(line)] = row {
                weight = weight.or(by_limit(line));
            }
        });
        match read {
            Err(error) if session.is_broken() => return Err(error),
            _ if weight.is_some() => break,
            _ => {}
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
