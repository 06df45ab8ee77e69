//! A search without backtracking that can be stopped.
//!
//! fancy-regex passes such a pattern on in one call, whose time can be the product of the sizes of the text and the pattern.

use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson;

/// The bytes between two looks at the statement.
const STEP: usize = 64;

pub(super) struct Stepped {
    automaton: DFA,
    cache: Cache,
}

impl Stepped {
    /// Returns `None` if the pattern needs backtracking, or takes more than `largest` bytes.
    pub(super) fn new(pattern: &str, largest: usize) -> Option<Stepped> {
        let automaton = DFA::builder()
            .configure(DFA::config().skip_cache_capacity_check(true))
            .thompson(thompson::Config::new().nfa_size_limit(Some(largest)))
            .build(pattern)
            .ok()?;
        Some(Stepped {
            cache: automaton.create_cache(),
            automaton,
        })
    }

    /// Returns `None` if it was stopped. With these options, the automaton never gives up.
    pub(super) fn is_match(&mut self, text: &str, must_stop: impl Fn() -> bool) -> Option<bool> {
        let Stepped { automaton, cache } = self;
        let mut state = automaton
            .start_state_forward(cache, &Input::new(text))
            .ok()?;
        for part in text.as_bytes().chunks(STEP) {
            if must_stop() {
                return None;
            }
            for byte in part {
                state = automaton.next_state(cache, state, *byte).ok()?;
                if state.is_match() || state.is_dead() {
                    return Some(state.is_match());
                }
            }
        }
        Some(automaton.next_eoi_state(cache, state).ok()?.is_match())
    }
}
