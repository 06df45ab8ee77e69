//! Parses bytes as a server's certificate, and as its messages in SCRAM.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate::fuzzing::login(data));
