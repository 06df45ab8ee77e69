//! The number of buckets of each tier for which an instance has told it. It is fixed when a cluster is founded.

use std::collections::HashMap;
use std::sync::Arc;

use crate::lock::Mutex;

#[derive(Default)]
pub(crate) struct BucketCounts(Mutex<HashMap<Arc<str>, u64>>);

impl BucketCounts {
    pub(crate) fn of(&self, tier: &str) -> Option<u64> {
        self.0.lock().get(tier).copied()
    }

    pub(super) fn set(&self, tier: &Arc<str>, count: u64) {
        self.0.lock().insert(Arc::clone(tier), count);
    }
}
