//! Reads bytes as a message between a host and its users.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate::fuzzing::host_message(data));
