use super::*;
use crate::net::waker::Waker;
use crate::sql::Dialect;
use crate::value::params::ParamsRef;

fn write() -> BatchItem {
    BatchItem {
        sql: "INSERT INTO t VALUES (1)".into(),
        params: ParamsRef::Positional(&[]).into(),
    }
}

/// Returns a group whose members have these deadlines.
fn group_of(groups: &Groups, deadlines: &[Deadline]) -> Group {
    let member = |deadline: &Deadline| {
        Arc::new(Member {
            write: write(),
            deadline: *deadline,
            ticket: Ticket::new(Deadline::NONE, None),
            sendings: Mutex::default(),
        })
    };
    groups.state.lock().waiting = deadlines.iter().map(member).collect();
    groups.take(None, |_| true)
}

#[test]
fn one_write_at_a_time_runs_alone() {
    let groups = Arc::new(Groups::default());
    for _ in 0..2 {
        let alone = groups.try_alone();
        assert!(alone.is_some() && groups.try_alone().is_none());
    }
}

#[test]
fn a_write_that_is_known_not_to_share_does_not_wait() {
    let groups = Groups::default();
    let text = Scanned::new("INSERT INTO words VALUES (1)", Dialect::Sqlite);
    assert!(groups.may_share("", &text));
    let words = (
        "words".into(),
        "CREATE VIRTUAL TABLE words USING fts5(a)".into(),
    );
    groups
        .tables(1, true, || Ok(Tables::new(&[words])))
        .unwrap();
    assert!(!groups.may_share("", &text));
}

#[test]
fn a_group_lasts_as_long_as_its_longest_call() {
    let [soon, late] = [1, 100].map(|seconds| Deadline::after(Duration::from_secs(seconds)));
    for deadlines in [[soon, late], [late, soon]] {
        assert_eq!(
            group_of(&Groups::default(), &deadlines).call().deadline,
            late
        );
    }
}

#[test]
fn a_runner_is_replaced_if_a_write_has_waited_in_vain_but_not_if_its_call_has_ended() {
    let passed = Deadline::after(Duration::ZERO);
    for (deadline, is_replaced) in [(Deadline::NONE, true), (passed, false)] {
        let groups = Arc::new(Groups::default());
        let (result, _) = groups.wait(write(), passed, &Call::until(deadline), |_| {});
        let outcome = result.map(|mut answer| answer.end().unwrap_err().outcome());
        assert_eq!(outcome, (!is_replaced).then_some(Outcome::NotSent));
        assert_eq!(groups.try_alone().is_some(), is_replaced);
    }
}

#[test]
fn a_stray_wake_up_does_not_end_the_wait() {
    let limit = Deadline::after(Duration::from_millis(50));
    let call = Call::until(Deadline::NONE);
    let (result, _) = Groups::default().wait(write(), limit, &call, |_| Waker::current().wake());
    assert!(result.is_none() && limit.has_passed());
}
