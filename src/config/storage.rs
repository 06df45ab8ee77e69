//! The value of the option `storage`.

/// What a message says that the value should be.
pub(crate) const STORAGE_FORM: &str = "memory or disk";

/// Where a node keeps its databases while it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Storage {
    Memory,
    Disk,
}

pub(crate) fn parse_storage(text: &str) -> Option<Storage> {
    match &*text.trim().to_ascii_lowercase() {
        "memory" => Some(Storage::Memory),
        "disk" => Some(Storage::Disk),
        _ => None,
    }
}

/// Returns the bytes in `QUORATE_TEST_DISK`, which only a debug build reads. With it, `disk` keeps only so many bytes of the log and
/// of its pages in memory. So any test can read from files.
pub(crate) fn cache_of_tests() -> Option<usize> {
    let value = cfg!(debug_assertions).then(|| std::env::var("QUORATE_TEST_DISK").ok());
    value.flatten()?.parse().ok()
}
