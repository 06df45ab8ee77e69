//! Reads bytes as the files of an archive.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate::fuzzing::archive(data));
