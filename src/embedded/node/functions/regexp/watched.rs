//! A text in which a search can be stopped.
//!
//! fancy-regex has no way to interrupt a search, but asks for the bytes of its input at each step. Once the statement has to stop,
//! it gets bytes that no class of characters matches, with which the remaining steps take no time.

use std::cell::{Cell, OnceCell};

use fancy_regex::Input;

/// The steps between two looks at the statement. One step may read the whole text.
const STEPS: u32 = 32;

pub(super) struct Watched<'a, F> {
    text: &'a str,
    must_stop: F,
    steps: Cell<u32>,
    spoiled: OnceCell<Vec<u8>>,
}

impl<'a, F: Fn() -> bool> Watched<'a, F> {
    pub(super) fn new(text: &'a str, must_stop: F) -> Self {
        Watched {
            text,
            must_stop,
            steps: Cell::new(0),
            spoiled: OnceCell::new(),
        }
    }

    /// Reports whether the result of the search is void.
    pub(super) fn was_stopped(&self) -> bool {
        self.spoiled.get().is_some()
    }
}

impl<F: Fn() -> bool> Input for Watched<'_, F> {
    type Match<'t>
        = ()
    where
        Self: 't;

    fn as_bytes(&self) -> &[u8] {
        self.steps.set(self.steps.get().wrapping_add(1));
        if self.was_stopped() || self.steps.get().is_multiple_of(STEPS) && (self.must_stop)() {
            return self.spoiled.get_or_init(|| vec![0xff; self.text.len()]);
        }
        self.text.as_bytes()
    }

    fn len(&self) -> usize {
        self.text.len()
    }

    fn is_char_boundary(&self, index: usize) -> bool {
        self.text.is_char_boundary(index)
    }

    fn is_ascii(&self) -> bool {
        self.text.is_ascii()
    }

    fn prev_codepoint_ix(&self, index: usize) -> usize {
        Input::prev_codepoint_ix(self.text, index)
    }

    fn make_match(&self, _start: usize, _end: usize) {}

    fn advance_position(&self, index: usize) -> usize {
        Input::advance_position(self.text, index)
    }
}
