//! The statement hook: the report of a statement that has ended, and who gets it. `connection/reporter` makes the reports.
//!
//! | file | contents |
//! | --- | --- |
//! | `report` | what is known of a statement, and what of that may be shown |
//! | `span` | a report in the terms of OpenTelemetry |
//! | `slow` | a report as a line of the log of slow statements |

pub(crate) mod report;
mod slow;
pub(crate) mod span;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use crate::hook::report::Report;
use crate::logging::Logger;

/// The program's function for the report of one statement.
pub(crate) type Receiver = Box<dyn FnOnce(&Report<'_>) + Send>;

/// Who gets the reports of a pool.
#[derive(Clone, Default)]
pub(crate) struct Hook {
    /// Called when a statement begins.
    begin: Option<Arc<dyn Fn() -> Receiver + Send + Sync>>,
    /// The option `log_slow`.
    pub(crate) slow: Option<Duration>,
}

impl Hook {
    pub(crate) fn set<C: Send + 'static>(
        &mut self,
        begin: impl Fn() -> C + Send + Sync + 'static,
        end: impl Fn(C, &Report<'_>) + Send + Sync + 'static,
    ) {
        let end = Arc::new(end);
        self.begin = Some(Arc::new(move || {
            let (context, end) = (begin(), Arc::clone(&end));
            Box::new(move |report| end(context, report))
        }));
    }

    /// Reports whether anyone wants reports.
    #[inline]
    pub(crate) fn is_on(&self) -> bool {
        self.begin.is_some() || self.slow.is_some()
    }

    /// Tells the program that a statement begins.
    pub(crate) fn begin(&self) -> Option<Receiver> {
        let begin = self.begin.as_ref()?;
        catch_unwind(AssertUnwindSafe(|| begin())).ok()
    }

    /// Delivers a report. A panic of the program, which its panic hook has reported, ends here: the caller must still learn
    /// the outcome of its statement.
    pub(crate) fn end(&self, receiver: Option<Receiver>, report: &Report<'_>, logger: &Logger) {
        if self.slow.is_some_and(|limit| report.duration >= limit) {
            let log = || logger.warn_anyway(&slow::line(report));
            drop(catch_unwind(AssertUnwindSafe(log)));
        }
        if let Some(receiver) = receiver {
            drop(catch_unwind(AssertUnwindSafe(|| receiver(report))));
        }
    }
}
