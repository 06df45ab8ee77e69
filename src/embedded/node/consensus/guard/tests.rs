use tempfile::TempDir;

use super::*;
use crate::embedded::node::consensus::behind::{Behind, Position, UNKNOWN};
use crate::embedded::node::engine::messages::VOTE;

const TERM: u64 = 7;

fn guard(directory: &TempDir, progress: Progress, bound: Option<Position>) -> Guard {
    let path = directory.path();
    let behind = bound.map(Behind::possibly);
    if let Some(behind) = behind.clone() {
        behind.record(path).unwrap();
    }
    let mut logger = Logger::default();
    logger.set_log(|_, _| {});
    let recorder = Recorder::open(path, progress);
    Guard::new(
        path,
        Gate::new(path, 1, Vec::new()),
        logger,
        recorder,
        behind.map(|behind| Abstention::new(behind, (0, 0))),
    )
}

fn message(kind: u64, peer: u64, term: u64, (log_term, index): Position) -> Message {
    let mut message = Message::new(kind, peer, term);
    (message.log_term, message.index) = (log_term, index);
    message
}

fn entries(term: u64, before: Position, count: u64, first_term: u64) -> Message {
    let mut entries = message(ENTRIES, 2, term, before);
    (entries.entries, entries.first_term) = (count, first_term);
    entries
}

/// Returns `rejected` and `index` of a follower's answer, as it is sent.
fn answer(guard: &Guard, state: &State, rejected: u64, index: u64) -> (u64, u64) {
    let mut result = message(ENTRIES_RESULT, 2, state.term, (0, index));
    result.rejected = rejected;
    guard.amend(state, &mut result);
    guard.note_handled(state);
    (result.rejected, result.index)
}

/// Whatever the order in which the voters are heard, the candidate has each entry that a majority had and a voter has.
#[test]
fn no_vote_is_given_that_costs_an_entry_which_a_voter_has() {
    let mut random = fastrand::Rng::with_seed(39);
    let directory = TempDir::new().unwrap();
    for _ in 0..300 {
        let voters = random.u64(2..6);
        let logs: Vec<Position> = (0..=voters).map(|_| (TERM, random.u64(5..9))).collect();
        let had = (TERM, random.u64(5..9));
        let bound = if random.bool() { had } else { UNKNOWN };
        let guard = guard(&directory, Progress::default(), Some(bound));
        let state = State::of_voters(voters, TERM, 3);
        let best = logs[2..].iter().max().unwrap();
        let asks = |id: u64| guard.admit(&state, &message(VOTE, id, TERM + 1, logs[id as usize]));
        for _ in 0..4 {
            let id = random.u64(2..=voters);
            assert!(!asks(id) || logs[id as usize] >= had.min(*best));
        }
        // Once all were heard, the best one is elected.
        (2..=voters).for_each(|id| _ = asks(id));
        assert!((2..=voters).any(|id| logs[id as usize] == *best && asks(id)));
    }
}

#[test]
fn a_node_that_is_behind_wins_only_with_the_best_log_of_all() {
    let directory = TempDir::new().unwrap();
    let guard = guard(&directory, Progress::default(), Some(UNKNOWN));
    let state = State::of_voters(3, TERM, 9);
    guard.amend(&state, &mut message(VOTE, 2, TERM + 1, (TERM, 9)));
    let counts = || guard.admit(&state, &Message::new(VOTE_RESULT, 2, TERM + 1));
    guard.admit(&state, &message(VOTE, 2, TERM + 1, (TERM, 8)));
    assert!(!counts());
    guard.admit(&state, &message(VOTE, 3, TERM + 1, (TERM, 10)));
    assert!(!counts());
    guard.admit(&state, &Message::new(VOTE_RESULT, 3, HAS_NO_LOG));
    assert!(counts());
}

#[test]
fn a_node_has_caught_up_with_the_end_of_the_leaders_log() {
    let directory = TempDir::new().unwrap();
    let guard = guard(&directory, Progress::default(), Some(UNKNOWN));
    let state = State::of_voters(3, TERM, 3);
    let is_behind = || directory.path().join(BEHIND).exists();
    assert!(guard.admit(&state, &entries(TERM, (TERM, NO_ENTRY + 5), 0, 0)));
    answer(&guard, &state, NO_ENTRY + 5, 3);
    assert!(guard.admit(&state, &entries(TERM, (TERM, 50), 0, 0)));
    answer(&guard, &state, 50, 3);
    assert!(guard.admit(&state, &message(SNAPSHOT, 2, TERM, (TERM, 40))));
    answer(&guard, &state, 0, 40);
    assert!(is_behind());
    // The leader remembers entry 50 as stored, and waits for the snapshot.
    let refusals = [(); 4].map(|()| answer(&guard, &state, 50, 40).0);
    assert_eq!(refusals, [50, 50, 40, 50]);
    answer(&guard, &state, 0, 50);
    assert!(!is_behind());
}

#[test]
fn entries_of_an_earlier_leader_are_not_confirmed_to_the_next() {
    let directory = TempDir::new().unwrap();
    let guard = guard(&directory, Progress::default(), None);
    let state = State::of_voters(3, TERM, 9);
    assert!(guard.admit(&state, &entries(TERM, (TERM - 1, 8), 0, 0)));
    assert_eq!(answer(&guard, &state, 0, 9), (0, 8));
}

#[test]
fn a_leader_is_refused_only_if_it_lacks_a_committed_entry() {
    let progress = Progress {
        committed: 20,
        committed_in: TERM,
        ..Progress::default()
    };
    let next = TERM + 1;
    for (message, lacks) in [
        (entries(TERM, (TERM, 5), 0, 0), false),
        (entries(next, (TERM, 20), 1, next), false),
        (entries(next, (TERM, 10), 15, TERM), false),
        (entries(next, (next, 21), 0, 0), false),
        (message(SNAPSHOT, 2, next, (TERM, 10)), false),
        (entries(next, (TERM, 19), 0, 0), true),
        (entries(next, (TERM, 19), 5, next), true),
        (entries(next, (next, 20), 5, next), true),
        (message(SNAPSHOT, 2, next, (next, 10)), true),
    ] {
        let index = message.index;
        assert_eq!(lacks_committed(progress, &message), lacks, "{index}");
    }
}
