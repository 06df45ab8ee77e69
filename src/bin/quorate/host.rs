//! `quorate host [--detach] DIRECTORY`: the process that the library starts for the node of a directory. It is no
//! command for people, so the help and the completions do not have it.

use std::ffi::OsString;
use std::path::Path;

use quorate::dqlite::host;

use crate::common::Stop;

/// Runs the host, if the words after the name of the program ask for one.
pub(crate) fn run_if_asked(words: &[OsString]) -> Result<(), Stop> {
    host::use_this_program();
    let (directory, detach) = match words {
        [command, directory] if command == "host" => (directory, false),
        [command, option, directory] if command == "host" && option == "--detach" => {
            (directory, true)
        }
        _ => return Ok(()),
    };
    Err(host::run(Path::new(directory), detach).into())
}
