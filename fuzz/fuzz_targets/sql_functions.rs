//! Calls the SQL functions of a node with the lines of a text as their arguments.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| quorate::fuzzing::sql_functions(data));
