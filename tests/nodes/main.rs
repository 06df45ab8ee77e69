//! Nodes of dqlite: as processes, in this process, as apps, and in a directory.

mod apps;
mod clients;
mod damage;
mod engine;
mod foreign_files;
mod going_back;
mod history;
mod home;
mod host;
mod identity;
#[cfg(target_os = "linux")]
mod initial_cluster;
mod interop_apps;
mod interop_go_dqlite;
#[cfg(target_os = "linux")]
mod joining;
#[cfg(target_os = "linux")]
mod limits;
#[cfg(target_os = "linux")]
mod liveness;
#[cfg(target_os = "linux")]
mod local_reads;
mod neighbours;
mod node;
#[cfg(feature = "portable-switch")]
mod other_systems;
#[cfg(target_os = "linux")]
mod patches;
#[cfg(target_os = "linux")]
mod peers;
#[cfg(target_os = "linux")]
mod pipeline;
#[cfg(target_os = "linux")]
mod plain_ports;
#[cfg(target_os = "linux")]
mod promotions;
mod removed_options;
#[cfg(target_os = "linux")]
mod repairs;
mod restore;
#[cfg(target_os = "linux")]
mod setuid;
mod stores;
#[cfg(target_os = "linux")]
mod surface;
mod tls;
mod tls_record;
#[cfg(target_os = "linux")]
mod trust;
#[cfg(target_os = "linux")]
mod writers;

use quorate_testing as common;
