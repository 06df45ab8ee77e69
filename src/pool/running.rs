//! A pool from its start until its last handle is dropped.

use std::sync::Arc;
use std::time::Duration;

use crate::config::Config;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::pool::cluster::Cluster;
use crate::pool::driver::Backend;
use crate::pool::driver::Session;
use crate::pool::inner::PoolInner;
use crate::pool::lookout::{Inquirer, ServerId, Spares};
use crate::pool::node_pool::NodePool;
use crate::pool::timer::Timer;
use crate::pool::worker::Worker;

/// The longest that dropping a pool waits for its threads.
const DROP_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct RunningPool {
    pub(crate) inner: Arc<PoolInner>,
    worker: Arc<Worker>,
}

impl RunningPool {
    pub(crate) fn start(
        config: Config,
        cluster: Arc<Cluster>,
        backend: Box<dyn Backend>,
    ) -> Result<Self> {
        let inner = Arc::new(PoolInner::new(config, cluster, backend));
        let timer = Timer::shared()?;
        let worker = Worker::start(Arc::clone(&inner), Arc::clone(&timer))?;
        let pool = Arc::downgrade(&inner);
        inner.cluster.lookout.start(pool, timer);
        Ok(RunningPool { inner, worker })
    }

    pub(crate) fn close(&self, deadline: Deadline) -> Result<()> {
        self.inner.begin_close();
        self.worker.wait(deadline);
        self.inner.wait_closed(deadline)
    }
}

impl Inquirer for PoolInner {
    fn inquire(self: Arc<Self>, server: &ServerId) {
        let running = self.enter_thread();
        let call = Call {
            closing: Some(&self.closing),
            ..Call::until(Deadline::NONE)
        };
        let lookout = &self.cluster.lookout;
        let endpoints: Vec<_> = self.endpoints.lock().active.values().cloned().collect();
        let only =
            (endpoints.first().filter(|_| endpoints.len() == 1)).map(|one| one as &dyn Spares);
        let verdict = lookout.cut_if_lost(server, only, call, |silence| {
            self.backend.await_loss(silence)
        });
        if let Some(verdict) = verdict {
            (self.config.logger).warn(format_args!("{}: {verdict}", server.0));
            self.signal.wake();
        }
        // The close of the pool waits until this thread has released the user's objects in it.
        drop((endpoints, self));
        drop(running);
    }
}

impl Spares for Arc<NodePool> {
    fn lend(&self, server: &ServerId, ask: &mut dyn FnMut(&mut dyn Session)) {
        if let Some(mut lease) = self.take_idle_of(server)
            && let Ok(session) = lease.session()
        {
            ask(session);
        }
    }

    fn reserve(&self) -> Option<Box<dyn Send + '_>> {
        Some(Box::new(self.queue.try_enter_below(u32::MAX)?))
    }
}

impl Drop for RunningPool {
    fn drop(&mut self) {
        self.inner.begin_close();
        let deadline = Deadline::after(DROP_TIMEOUT);
        self.worker.wait(deadline);
        self.inner.connect_threads.wait_empty(deadline);
        self.inner.backend.wait_for_threads(deadline);
    }
}
