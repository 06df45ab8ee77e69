//! An EXEC that a transaction repeats reaches the node of a directory through shared memory. `engine/src/requests/repeats.c` has
//! the rules. The bytes are those of the socket, so nothing above the channel can tell the two ways apart.
#![allow(unsafe_code)]

use std::os::fd::AsFd;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::time::Duration;

use crate::dqlite::channel::Channel;
use crate::dqlite::wire::REQUEST_EXEC;
use crate::dqlite::wire::extensions::{
    POLLING_TIME, REPEAT_AWAITED, REPEAT_EXPECTED, REPEAT_NONE, REPEAT_POSTED, REPEATS_ANSWER_SIZE,
    REPEATS_SIZE,
};
use crate::dqlite::wire::frame::Header;
use crate::net::deadline::Moment;
use crate::net::replica::Attempts;
use crate::platform::shared_memory::{Shared, Words};

/// How often a statement is repeated before the memory is used. Sharing it takes as long as a few statements.
const FIRST: u32 = 16;
/// Reading the clock takes longer than a look.
const LOOKS_PER_TIME: u32 = 32;
const WORD: usize = size_of::<u64>();
const REQUEST_SIZE: usize = REPEATS_SIZE - REPEATS_ANSWER_SIZE - 4 * size_of::<u32>();

#[repr(C)]
struct Memory {
    answer_size: AtomicU32,
    is_accepted: AtomicU32,
    answer: [AtomicU64; REPEATS_ANSWER_SIZE / WORD],
    /// The second is not used.
    state: [AtomicU32; 2],
    request: [AtomicU64; REQUEST_SIZE / WORD],
}

const _: () = assert!(size_of::<Memory>() == REPEATS_SIZE);

// SAFETY: its size is the sum of its atomic members.
unsafe impl Words for Memory {}

/// What has become of a request.
enum Post {
    /// The node has not got it.
    Unsent,
    /// It runs, and its answer takes the socket.
    Taken,
    Answered([[u8; WORD]; REPEATS_ANSWER_SIZE / WORD], usize),
}

fn change(word: &AtomicU32, from: u32, to: u32) -> bool {
    word.compare_exchange(from, to, SeqCst, SeqCst).is_ok()
}

impl Memory {
    /// Returns `None` if the node expected no request. It will after this one, which has to take the socket.
    fn post(&self, request: &[u8]) -> Option<Post> {
        let [state, _] = &self.state;
        self.answer_size.store(REPEAT_AWAITED, Relaxed);
        for (place, word) in self.request.iter().zip(request.as_chunks().0) {
            place.store(u64::from_ne_bytes(*word), Relaxed);
        }
        if !change(state, REPEAT_EXPECTED, REPEAT_POSTED) {
            self.answer_size.store(0, SeqCst);
            state.store(REPEAT_EXPECTED, SeqCst);
            return None;
        }
        let is_answered = |_| {
            std::hint::spin_loop();
            self.answer_size.load(Relaxed) != REPEAT_AWAITED
        };
        let end = Moment::now().after(Duration::from_nanos(POLLING_TIME));
        while !(0..LOOKS_PER_TIME).any(is_answered) {
            if Moment::now() < end {
                continue;
            }
            let is_taken_back = change(state, REPEAT_POSTED, REPEAT_NONE);
            if change(&self.answer_size, REPEAT_AWAITED, 0) {
                return Some(match is_taken_back {
                    true => Post::Unsent,
                    false => Post::Taken,
                });
            }
        }
        let size = REPEATS_ANSWER_SIZE.min(self.answer_size.load(SeqCst) as usize);
        let mut words = [[0; WORD]; REPEATS_ANSWER_SIZE / WORD];
        for (word, place) in words.iter_mut().zip(&self.answer).take(size / WORD) {
            *word = place.load(Relaxed).to_ne_bytes();
        }
        Some(Post::Answered(words, size))
    }
}

#[derive(Default)]
pub(super) struct Repeats {
    /// The first word of the last EXEC, which names its statement, the position of its end, and how many like it came before.
    statement: [u8; WORD],
    end: u64,
    count: u32,
    memory: Option<Shared<Memory>>,
    attempts: Attempts,
}

impl Channel {
    /// Sends the one queued request through the shared memory, if it repeats the last. Waits 50 µs at most, and reports whether the
    /// answer has arrived. In every other case, flushing and receiving go on as ever.
    #[inline]
    pub(in crate::dqlite) fn repeat(&mut self) -> bool {
        self.watch.is_some()
            && self.in_transaction == Some(true)
            && !self.stream.unsent().is_empty()
            && self.count_repeat()
            && self.post()
    }

    /// Reports whether the queued request is one for the memory.
    fn count_repeat(&mut self) -> bool {
        let (request, repeats) = (self.stream.unsent(), &mut self.repeats);
        let statement = (request.split_first_chunk::<{ Header::SIZE }>())
            .map(|(header, body)| (Header::decode(header), body))
            .filter(|(header, body)| {
                header.kind == REQUEST_EXEC && header.words as usize * WORD == body.len()
            })
            .and_then(|(_, body)| body.first_chunk().copied());
        // So the node has read all that came before, also requests that it does not answer.
        let follows = self.stream.sent() == repeats.end && self.unanswered.len() == 1;
        if follows && statement == Some(repeats.statement) {
            repeats.count = repeats.count.saturating_add(1);
        } else if std::mem::take(&mut repeats.count) >= FIRST
            && let Some(memory) = repeats.memory.as_ref().filter(|_| self.stream.is_ours())
        {
            memory.state[0].store(REPEAT_NONE, SeqCst);
        }
        if let Some(statement) = statement {
            (repeats.statement, repeats.end) = (statement, self.stream.queued());
        }
        repeats.count >= FIRST && request.len() <= REQUEST_SIZE && self.stream.is_ours()
    }

    fn post(&mut self) -> bool {
        let repeats = &mut self.repeats;
        let accepted = (repeats.memory.as_ref()).filter(|one| one.is_accepted.load(SeqCst) != 0);
        let Some(memory) = accepted else {
            // An earlier release drops the file, and so does the event loop of this one.
            if repeats.count.is_power_of_two()
                && let Ok((memory, file)) = Shared::new("quorate-repeats")
            {
                self.stream.send_with(file.as_fd());
                repeats.memory = Some(memory);
            }
            return false;
        };
        let is_due = repeats.attempts.take();
        let Some(post) = is_due.then(|| memory.post(self.stream.unsent())).flatten() else {
            return false;
        };
        repeats.attempts.note(matches!(post, Post::Answered(..)));
        match post {
            Post::Unsent => {}
            Post::Taken => self.stream.skip_to(self.stream.queued()),
            Post::Answered(words, size) => {
                self.stream.note_exchange(&words.as_flattened()[..size]);
                return true;
            }
        }
        false
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    /// Serves as `repeats.c` does, after pauses around the client's patience. Returns the requests that it has run, and whether it has
    /// answered each here.
    fn serve(memory: &Memory) -> Vec<(u64, bool)> {
        let mut served = Vec::new();
        for step in 0_u64.. {
            let pause = |factor: u64| {
                let end = Moment::now().after(Duration::from_micros(step * factor % 61));
                while Moment::now() < end {}
            };
            pause(7);
            if memory.is_accepted.load(SeqCst) == 0 {
                break;
            }
            if memory.state[0].load(SeqCst) != REPEAT_POSTED {
                continue;
            }
            if change(&memory.state[0], REPEAT_POSTED, REPEAT_EXPECTED) {
                let request = memory.request[0].load(SeqCst);
                pause(3);
                memory.answer[0].store(!request, SeqCst);
                served.push((request, change(&memory.answer_size, REPEAT_AWAITED, 8)));
                // This stands for the socket.
                memory.state[1].store(1, SeqCst);
            }
        }
        served
    }

    #[test]
    fn both_sides_agree_on_the_way_of_each_request_and_answer() {
        let (memory, _file) = Shared::<Memory>::new("test").unwrap();
        memory.is_accepted.store(1, SeqCst);
        std::thread::scope(|scope| {
            let node = scope.spawn(|| serve(&memory));
            let mut taken = Vec::new();
            for number in 0..5000_u64 {
                match memory.post(&number.to_ne_bytes()) {
                    None | Some(Post::Unsent) => continue,
                    Some(Post::Taken) => taken.push((number, false)),
                    Some(Post::Answered(words, _)) => {
                        taken.push((!u64::from_ne_bytes(words[0]), true));
                    }
                }
                while !change(&memory.state[1], 1, 0) {
                    std::thread::yield_now();
                }
            }
            memory.is_accepted.store(0, SeqCst);
            assert_eq!(node.join().unwrap(), taken);
        });
    }
}
