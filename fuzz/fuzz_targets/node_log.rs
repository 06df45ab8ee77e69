//! Reads bytes as the files of the log of a node.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate::fuzzing::node_log(data));
