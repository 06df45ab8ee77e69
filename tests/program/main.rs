//! The program `quorate`.

mod arguments;
mod backup;
mod check;
mod check_copies;
mod convert_times;
mod csv;
mod demo;
mod dump_restore;
mod generated;
#[cfg(target_os = "linux")]
mod monitor;
mod operations;
#[cfg(target_os = "linux")]
mod prometheus;
mod quickstart;
mod services;
mod sessions;
mod shell;
mod shell_cluster;
mod shell_commands;

use quorate_testing as common;
