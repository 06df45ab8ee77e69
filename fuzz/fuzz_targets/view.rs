//! Reads bytes as the state of a database that a leader sends to the VFS.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate::fuzzing::view(data));
