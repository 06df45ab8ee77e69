//! What several fuzz targets share.

/// Runs an input, and waits until the kernel has removed the threads that it started.
///
/// LeakSanitizer runs between inputs. It can report the thread-local memory of a thread that is just ending.
pub fn with_its_threads(run: impl FnOnce()) {
    let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
    let before = threads();
    run();
    while threads() > before {
        std::thread::yield_now();
    }
}
