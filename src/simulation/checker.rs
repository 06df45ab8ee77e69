//! Compares the results that the programs received with what the database has applied, as `tests/faults/checker.py`
//! does for real servers.

use crate::simulation::data::{ACCOUNTS, AMOUNT, Data, UNDONE};
use crate::simulation::program::{Call, CallResult, Kind};
use crate::simulation::timeline::{MILLISECOND, Time};

/// How long a call may continue after its deadline. PostgreSQL has 30 ms to give up a statement, and 100 ms for the
/// cleanup after it. Timers are slightly late.
const LATE: Time = 150 * MILLISECOND;

/// Returns descriptions of the faults of a run. If nothing went wrong, calls that had enough time must succeed.
pub(super) fn check(journal: &[Call], data: &Data, is_calm: bool) -> Vec<String> {
    let mut faults = Vec::new();
    let failed = |call: &&Call| {
        let has_failed =
            |told: &CallResult| matches!(told, CallResult::Refused | CallResult::Unknown);
        // A batch that meets the lock of another connection is not retried.
        let is_repeated = !matches!(call.kind, Kind::Batch(_));
        is_repeated && !call.is_bounded && call.told.iter().any(has_failed)
    };
    if is_calm && let Some(call) = journal.iter().find(failed) {
        faults.push(format!("failed: nothing went wrong but {call:?}"));
    }
    let total = ACCOUNTS as i64 * AMOUNT;
    if data.total() != total {
        faults.push(format!(
            "torn: the accounts hold {} at the end",
            data.total()
        ));
    }
    let mut clients: Vec<i64> = journal.iter().map(|call| call.client).collect();
    clients.sort_unstable();
    clients.dedup();
    for client in clients {
        let (mut counted, mut perhaps, mut settled) = (0, 0, 0);
        for call in journal.iter().filter(|call| call.client == client) {
            one(call, data, &mut faults);
            match (call.kind, call.told.as_slice()) {
                // One that was settled later may have been applied after the next read.
                (Kind::Count, [CallResult::Done]) if call.was_settled => {
                    (perhaps, settled) = (perhaps + 1, settled + 1);
                }
                (Kind::Count, [CallResult::Done]) => counted += 1,
                (Kind::Count, [CallResult::Unknown]) => perhaps += 1,
                (Kind::Read, [CallResult::Number(seen)]) => {
                    number(client, "was read", *seen, counted, perhaps, &mut faults);
                }
                (Kind::Sum, [CallResult::Number(seen)]) if *seen != total => {
                    faults.push(format!("torn: {client} has read a sum of {seen}"));
                }
                _ => {}
            }
        }
        if data.times(client, UNDONE) > 0 {
            faults.push(format!("torn: what {client} has undone is there"));
        }
        let seen = data.counted(client);
        number(
            client,
            "is there at the end",
            seen,
            counted + settled,
            perhaps - settled,
            &mut faults,
        );
    }
    faults
}

fn one(call: &Call, data: &Data, faults: &mut Vec<String>) {
    if call.late > LATE {
        let late = call.late as f64 / 1e9;
        faults.push(format!(
            "late: {call:?} has outlived its deadline by {late} s"
        ));
    }
    if let Some(strange) = &call.strange {
        faults.push(format!("strange: {:?}: {strange}", call.kind));
    }
    let times = |value: &i64| data.times(call.client, *value);
    for (index, value) in call.values.iter().enumerate() {
        let told = call.told.get(index).or(call.told.first());
        match (told, times(value)) {
            (_, 2..) => faults.push(format!("doubled: {value} of {call:?}")),
            (Some(CallResult::Done), 0) => faults.push(format!("lost: {value} of {call:?}")),
            (Some(CallResult::Refused), 1) => {
                faults.push(format!("refused, but there: {value} of {call:?}"))
            }
            _ => {}
        }
    }
    let is_whole = call
        .values
        .windows(2)
        .all(|pair| times(&pair[0]) == times(&pair[1]));
    if matches!(call.kind, Kind::Transaction { .. }) && !is_whole {
        faults.push(format!("torn: {call:?}"));
    }
}

/// Checks that a counter has every acknowledged increment, and at most those that may also have been applied.
fn number(
    client: i64,
    when: &str,
    seen: i64,
    counted: i64,
    perhaps: i64,
    faults: &mut Vec<String>,
) {
    if !(counted..=counted + perhaps).contains(&seen) {
        faults.push(format!(
            "counter of {client}: {seen} {when}, where {counted} were acknowledged and {perhaps} may be"
        ));
    }
}
