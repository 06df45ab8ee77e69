//! The temporary folder of a restore.

use std::fs;
use std::path::PathBuf;

use quorate::ErrorKind;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::backup::place::cannot;
use crate::common::{Stop, tell, temporary_directory};

/// A folder that is removed on drop, and before a signal ends the program.
pub(super) struct Scratch(pub(super) PathBuf);

impl Scratch {
    /// `cancel` ends the processes that write to it.
    pub(super) fn new(cancel: impl FnOnce() + Send + 'static) -> Result<Scratch, Stop> {
        let signals = Signals::new(
            [SIGHUP, SIGINT, SIGTERM]
                .into_iter()
                .filter(|signal| !is_ignored(*signal)),
        );
        let mut signals = signals.map_err(Stop::cannot(ErrorKind::Node, "wait for signals"))?;
        let path = temporary_directory("restore")
            .map_err(cannot("create a folder in TMPDIR,", &std::env::temp_dir()))?;
        let scratch = Scratch(path.clone());
        std::thread::spawn(move || {
            if let Some(signal) = signals.forever().next() {
                cancel();
                drop(Scratch(path));
                signal_hook::low_level::exit(128 + signal);
            }
        });
        Ok(scratch)
    }
}

/// Reports whether the program was started to ignore a signal, as nohup does. Only Linux tells.
fn is_ignored(signal: i32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status
        .lines()
        .find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.map_or(signal == SIGHUP, |mask| mask >> (signal - 1) & 1 == 1)
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tell(&format!(
                "quorate: warning: cannot remove {}: {error}",
                self.0.display()
            ));
        }
    }
}
