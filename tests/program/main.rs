//! The program `quorate`.

mod arguments;
mod backup;
mod check;
mod check_copies;
mod csv;
mod demo;
mod dump_restore;
mod generated;
mod operations;
mod quickstart;
mod services;
mod sessions;
mod shell;
mod shell_cluster;
mod shell_commands;

use quorate_testing as common;
