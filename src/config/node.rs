//! The options of a connection string for the node of its directory. The node checks their ranges when it starts.

use crate::config::entry::{
    Fault, OptionEntry, OptionText, count, duration, entry, name, positive, switch,
};
use crate::config::extensions::{EXTENSIONS_FORM, extensions_text, parse_extensions};
use crate::config::quota::{QUOTA_FORM, Quota, parse_quota};
use crate::config::storage::{STORAGE_FORM, Storage, parse_storage};

/// Returns the entry of an option whose value a function parses.
macro_rules! of_node {
    ($name:literal, $parse:expr) => {
        entry(
            $name,
            |config, value| {
                config.dqlite.node.0.insert($name, $parse(value)?.text());
                Ok(())
            },
            |config| config.dqlite.node.0.get($name).cloned(),
        )
    };
}

pub(super) const OPTIONS: &[OptionEntry] = &[
    of_node!("bind_address", name),
    of_node!("monitor", name),
    of_node!("quota", quota),
    of_node!("storage", storage),
    of_node!("extensions", extensions),
    of_node!("network_latency", positive),
    of_node!("fast_election", switch),
    of_node!("snapshot_params", two_numbers),
    of_node!("auto_recovery", switch),
    of_node!("pool_threads", count::<u32>),
    of_node!("stop_timeout", duration),
    of_node!("initial_cluster", name),
    of_node!("voters", count::<usize>),
    of_node!("standbys", count::<usize>),
    of_node!("roles_interval", positive),
    of_node!("failure_domain", count::<u64>),
    of_node!("weight", count::<u64>),
];

impl OptionText for (u32, u32) {
    fn text(&self) -> String {
        format!("{},{}", self.0, self.1)
    }
}

impl OptionText for Quota {
    fn text(&self) -> String {
        match self {
            Quota::Automatic => "auto".into(),
            Quota::Bytes(bytes) => bytes.to_string(),
        }
    }
}

fn quota(value: &str) -> Result<Quota, Fault> {
    parse_quota(value).ok_or(Fault::Expected(QUOTA_FORM))
}

impl OptionText for Storage {
    fn text(&self) -> String {
        match self {
            Storage::Memory => "memory".into(),
            Storage::Disk => "disk".into(),
        }
    }
}

fn storage(value: &str) -> Result<Storage, Fault> {
    parse_storage(value).ok_or(Fault::Expected(STORAGE_FORM))
}

fn extensions(value: &str) -> Result<String, Fault> {
    let files = parse_extensions(name(value)?).ok_or(Fault::Expected(EXTENSIONS_FORM))?;
    extensions_text(&files).ok_or(Fault::Name(
        "is relative to a working directory whose path is not UTF-8",
    ))
}

fn two_numbers(value: &str) -> Result<(u32, u32), Fault> {
    let numbers = value.split_once(',');
    let numbers = numbers.and_then(|(first, second)| count(first).ok().zip(count(second).ok()));
    numbers.ok_or(Fault::Expected("two numbers such as 1024,8192"))
}
