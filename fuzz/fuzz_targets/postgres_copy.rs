//! Treats bytes as everything that a PostgreSQL server sends to a session that copies and listens.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorate_fuzz::with_its_threads(|| quorate::fuzzing::postgres_copy(data));
});
