//! Tests connections that change hands while their endpoint is reset, tidied and retired. The sessions have no
//! server.

use crate::net::socket::Socket;
use crate::net::stream::Submission;
use crate::pool::driver::{Recoveries, Results, lacks};
use crate::pool::node_pool::*;
use crate::sql::{Text, Texts};

use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::config::{Config, Database};
use crate::error::ErrorKind;
use crate::lock::Mutex;
use crate::net::call::timeout;
use crate::net::cancel::CancelHandle;
use crate::net::socket::Idle;
use crate::pool::cluster::Cluster;
use crate::pool::driver::{
    AskIdle, Attempt, Backend, BatchStep, Description, ExecResult, NextRow, Route, Target,
};
use crate::pool::inner::PoolInner;
use crate::value::params::{BatchItem, ParamsRef};
use crate::value::row::{Cell, Columns};

const SOON: Duration = Duration::from_secs(5);

/// The state that the sessions of a test share.
#[derive(Default)]
struct World {
    open: AtomicU32,
    most: AtomicU32,
    /// Whether the next connection that is opened, or closed, reports that it has begun and waits until it may
    /// continue.
    holds_connect: AtomicBool,
    holds_close: AtomicBool,
    /// The number of pings.
    asked: AtomicU32,
    /// Whether a ping succeeds and leaves the session intact.
    answers: AtomicBool,
    queue: Mutex<Option<(Sender<()>, Receiver<()>)>>,
}

impl World {
    /// Holds up the next `what`. Returns a receiver that reports its start, and a sender that lets it continue.
    fn hold(&self, what: &AtomicBool) -> (Receiver<()>, Sender<()>) {
        let (here, begun) = channel();
        let (go_on, released) = channel();
        *self.queue.lock() = Some((here, released));
        what.store(true, Ordering::SeqCst);
        (begun, go_on)
    }

    fn pass(&self, what: &AtomicBool) {
        if what.swap(false, Ordering::SeqCst)
            && let Some((here, released)) = self.queue.lock().take()
        {
            here.send(()).unwrap();
            released.recv_timeout(SOON).unwrap();
        }
    }

    fn open(&self) -> u32 {
        self.open.load(Ordering::SeqCst)
    }
}

struct Server(Arc<World>);

impl Backend for Server {
    fn texts(&self) -> &Arc<Texts> {
        unreachable!("these tests run no statement")
    }

    fn route(&self, _: &Target<'_>, _: &Call<'_>) -> Result<Option<Route>> {
        unreachable!()
    }

    fn connect(&self, _: &str, _: Attempt<'_>, _: &Call<'_>) -> Result<Box<dyn Session>> {
        self.0.pass(&self.0.holds_connect);
        let open = self.0.open.fetch_add(1, Ordering::SeqCst) + 1;
        self.0.most.fetch_max(open, Ordering::SeqCst);
        Ok(Box::new(Idler {
            world: Arc::clone(&self.0),
            broken: false,
            columns: Columns::default(),
        }))
    }

    fn report(&self, _: &str, _: &Error) -> bool {
        unreachable!()
    }

    fn await_loss(&self, _: &crate::pool::lookout::Silence<'_>) -> Option<String> {
        None
    }

    fn refresh(&self, _: AskIdle<'_>, _: &Call<'_>) -> Result<()> {
        unreachable!()
    }
}

/// A session that is only pinged, which breaks it unless the world answers.
struct Idler {
    world: Arc<World>,
    broken: bool,
    columns: Columns,
}

impl Drop for Idler {
    fn drop(&mut self) {
        self.world.pass(&self.world.holds_close);
        self.world.open.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Session for Idler {
    fn is_broken(&self) -> bool {
        self.broken
    }

    fn idle(&mut self) -> Idle {
        Idle::Ready
    }

    fn is_silent(&self) -> bool {
        false
    }

    fn in_transaction(&self) -> bool {
        false
    }

    fn transactions_ended(&self) -> u64 {
        0
    }

    fn prepare(&mut self, _: &Text<'_>, _: &Call<'_>) -> Result<Description> {
        unreachable!()
    }

    fn exec(&mut self, _: &Text<'_>, _: ParamsRef<'_>, _: &Call<'_>) -> Result<ExecResult> {
        unreachable!()
    }

    fn query(&mut self, _: &Text<'_>, _: ParamsRef<'_>, _: &Call<'_>) -> Result<()> {
        unreachable!()
    }

    fn start_batch(&mut self, _: &[BatchItem], _: &Call<'_>) -> Result<()> {
        unreachable!()
    }

    fn check_batch(&mut self, _: &[BatchItem], _: &Call<'_>) -> Result<()> {
        unreachable!()
    }

    fn next_step(&mut self, _: &Call<'_>) -> Option<Result<BatchStep>> {
        None
    }

    fn node(&self) -> Option<&str> {
        None
    }

    fn take_recoveries(&mut self) -> Recoveries {
        Recoveries::default()
    }

    fn has_transactions(&self) -> bool {
        true
    }

    fn has_session_state(&self) -> bool {
        false
    }

    #[cfg(feature = "r2d2")]
    fn needs_reset(&self) -> bool {
        false
    }

    fn reset(&mut self) -> bool {
        true
    }

    fn accept_session_state(&mut self) {}

    fn query_first(&mut self, _: &Text<'_>, _: ParamsRef<'_>, _: &Call<'_>) -> Result<()> {
        unreachable!()
    }

    fn submit(&mut self, _: &Text<'_>, _: ParamsRef<'_>, _: &Call<'_>) -> Option<Submission> {
        None
    }

    fn socket(&mut self) -> Option<&mut Socket> {
        None
    }

    lacks!(single_writer: SingleWriter, pipeline: Pipeline, copying: Copying);
    lacks!(deferred_begin: DeferredBegin, joined_commit: JoinedCommit, postgres_protocol: PostgresProtocol);
    lacks!(typed_params: TypedParams, asynchronous: Asynchronous, parking: Parking);
    lacks!(gathered_inserts: GatheredInserts, picodata_texts: PicodataTexts);

    fn close(self: Box<Self>) {}

    fn ping(&mut self, _: &Call<'_>) -> Result<()> {
        self.world.asked.fetch_add(1, Ordering::SeqCst);
        self.broken = !self.world.answers.load(Ordering::SeqCst);
        match self.broken {
            true => Err(timeout()),
            false => Ok(()),
        }
    }
}

impl Results for Idler {
    fn columns(&self) -> &Columns {
        &self.columns
    }

    fn written(&self) -> ExecResult {
        ExecResult::default()
    }

    fn next_row(&mut self) -> Result<NextRow> {
        unreachable!()
    }

    fn receive_rows(&mut self, _: &Call<'_>) -> Result<()> {
        unreachable!()
    }

    fn cells(&self) -> &[Cell] {
        &[]
    }

    fn data(&self) -> &[u8] {
        &[]
    }

    fn try_close_rows(&mut self) -> bool {
        true
    }

    fn close_rows(&mut self, _: &Call<'_>) -> Result<()> {
        Ok(())
    }

    fn abandon_rows(&mut self, _: &Call<'_>) -> Result<()> {
        Ok(())
    }

    fn rows_write(&self) -> bool {
        false
    }

    fn rows_are_changed_rows(&self) -> bool {
        false
    }
}

struct Setup {
    world: Arc<World>,
    inner: Arc<PoolInner>,
    endpoint: Arc<NodePool>,
}

impl Setup {
    fn new(max: u32, change: impl FnOnce(&mut PoolConfig)) -> Setup {
        let mut config = Config::new(Database::Dqlite, Vec::new(), String::new());
        config.pool.max_conns = max;
        // Less than any call has, so connections are opened on the threads of the test.
        config.dial_timeout = Duration::from_millis(1);
        change(&mut config.pool);
        let world = Arc::<World>::default();
        let server = Server(Arc::clone(&world));
        let cluster = Cluster::of(&config);
        let inner = Arc::new(PoolInner::new(config, cluster, Box::new(server)));
        Setup {
            world,
            endpoint: inner.endpoint(&"nowhere".into(), false).unwrap(),
            inner,
        }
    }

    fn checkout(&self, call: &Call<'_>) -> Result<Lease, Unavailable> {
        self.checkout_at(Moment::now(), call)
    }

    fn checkout_at(&self, now: Moment, call: &Call<'_>) -> Result<Lease, Unavailable> {
        let permit = self.endpoint.queue.try_enter();
        self.inner
            .checkout(&self.endpoint, None, permit, call, &|| None, now)
    }

    fn take(&self) -> Lease {
        let call = Call::until(Deadline::after(SOON));
        self.checkout(&call)
            .ok()
            .expect("a connection within the deadline")
    }

    /// Checks out a connection while `other` is held up in the middle of its work, and lets `other` continue as
    /// soon as the checkout waits. Returns how long the checkout took.
    fn take_beside(
        &self,
        what: fn(&World) -> &AtomicBool,
        other: impl FnOnce() + Send,
    ) -> Duration {
        let (begun, go_on) = self.world.hold(what(&self.world));
        thread::scope(|scope| {
            scope.spawn(other);
            begun.recv_timeout(SOON).unwrap();
            let taker = scope.spawn(|| {
                let start = Instant::now();
                drop(self.take());
                start.elapsed()
            });
            let end = Instant::now() + Duration::from_millis(200);
            while !taker.is_finished() && Instant::now() < end {
                thread::sleep(Duration::from_millis(1));
            }
            go_on.send(()).unwrap();
            taker.join().unwrap()
        })
    }
}

#[test]
fn a_long_idle_connection_is_probed_before_its_use() {
    let setup = Setup::new(4, |_| {});
    let world = &setup.world;
    let start = Moment::now();
    let take_after = |seconds| {
        let now = start.after(Duration::from_secs(seconds));
        let lease = setup.checkout_at(now, &Call::until(Deadline::after(SOON)));
        lease.ok().expect("a connection within the deadline")
    };
    let asked = || world.asked.load(Ordering::SeqCst);
    world.answers.store(true, Ordering::SeqCst);
    let all = [(); 3].map(|()| take_after(0));
    drop(all);
    drop(take_after(50));
    drop(take_after(100));
    assert_eq!(asked(), 0, "none was idle for a minute");
    drop(take_after(170));
    drop(take_after(180));
    assert_eq!((asked(), world.open()), (1, 3));

    // A firewall forgets them all.
    world.answers.store(false, Ordering::SeqCst);
    let new = take_after(400);
    assert!(!new.peek().unwrap().is_broken());
    let end = Instant::now() + SOON;
    while world.open() > 1 {
        assert!(Instant::now() < end, "{} are open", world.open());
        thread::yield_now();
    }
    assert_eq!(asked(), 3, "one for the call, one for all the others");
}

const LONG: Duration = Duration::from_secs(1);
const ROUNDS: u32 = 50_000;

#[test]
fn timed_a_waiter_gets_the_permit_of_a_closed_connection() {
    let setup = Setup::new(1, |config| {
        config.max_conn_idle_time = Some(Duration::from_nanos(1))
    });
    for reset in [true, false] {
        drop(setup.take());
        assert_eq!(setup.world.open(), 1);
        // This records that the connection is idle.
        setup.endpoint.tidy();
        let waited = setup.take_beside(
            |world| &world.holds_close,
            || match reset {
                true => setup.endpoint.reset(),
                false => setup.endpoint.tidy(),
            },
        );
        assert!(waited < LONG, "reset {reset}: {waited:?}");
    }
}

#[test]
fn timed_a_wait_for_the_end_of_a_connection_can_be_cancelled() {
    let setup = Setup::new(1, |_| {});
    drop(setup.take());
    let (begun, go_on) = setup.world.hold(&setup.world.holds_close);
    let handle = CancelHandle::new();
    let other = handle.clone();
    thread::scope(|scope| {
        scope.spawn(|| setup.endpoint.reset());
        begun.recv_timeout(SOON).unwrap();
        let start = Instant::now();
        let taker = scope.spawn(|| {
            let _running = handle.enter();
            let call = Call {
                cancel: Some(&handle),
                ..Call::until(Deadline::after(SOON))
            };
            match setup.checkout(&call) {
                Err(Unavailable::Failed(error)) => error.kind(),
                _ => panic!("there is no connection to be had"),
            }
        });
        thread::sleep(Duration::from_millis(20));
        other.cancel();
        assert_eq!(taker.join().unwrap(), ErrorKind::Cancelled);
        assert!(start.elapsed() < LONG);
        go_on.send(()).unwrap();
    });
}

#[test]
fn timed_idle_connections_are_available_while_another_one_is_made() {
    let setup = Setup::new(3, |_| {});
    let taken = (setup.take(), setup.take());
    drop(taken);
    let call = Call::until(Deadline::after(SOON));
    let keep = || {
        let kept = setup.inner.fill(&setup.endpoint, 3, None, &call);
        kept.unwrap();
    };
    let (begun, go_on) = setup.world.hold(&setup.world.holds_connect);
    thread::scope(|scope| {
        scope.spawn(keep);
        begun.recv_timeout(SOON).unwrap();
        let start = Instant::now();
        let taken = (setup.take(), setup.take());
        assert!(start.elapsed() < LONG);
        assert_eq!(setup.world.open(), 2, "no other one was made");
        drop(taken);
        go_on.send(()).unwrap();
    });
    assert_eq!(setup.world.open(), 3);
}

#[test]
fn the_minimum_of_connections_is_restored_beside_callers() {
    let setup = Setup::new(2, |_| {});
    let together = Barrier::new(2);
    let late = thread::scope(|scope| {
        let keeper = scope.spawn(|| {
            let mut late = 0;
            for _ in 0..ROUNDS / 10 {
                together.wait();
                let call = Call::until(Deadline::after(LONG));
                let kept = setup.inner.fill(&setup.endpoint, 2, None, &call);
                late += u32::from(kept.is_err());
                together.wait();
            }
            late
        });
        for _ in 0..ROUNDS / 10 {
            setup.endpoint.reset();
            together.wait();
            pause();
            drop(setup.take());
            drop(setup.take());
            together.wait();
        }
        keeper.join().unwrap()
    });
    assert_eq!(late, 0, "it waited for connections that lay at the queue");
}

/// Spins for a short, random time.
fn pause() {
    for _ in 0..fastrand::u32(0..1_000) {
        std::hint::spin_loop();
    }
}

#[test]
fn a_connection_that_is_returned_during_a_reset_is_closed() {
    let setup = Setup::new(2, |_| {});
    let together = Barrier::new(2);
    let mut stale = 0;
    thread::scope(|scope| {
        scope.spawn(|| {
            for _ in 0..ROUNDS {
                together.wait();
                pause();
                setup.endpoint.reset();
                together.wait();
            }
        });
        for _ in 0..ROUNDS {
            let taken = (setup.take(), setup.take());
            together.wait();
            pause();
            drop(taken);
            together.wait();
            stale += u32::from(setup.world.open() > 0);
            setup.endpoint.reset();
        }
    });
    assert_eq!(stale, 0, "connections that stayed open");
}

#[test]
fn the_limit_of_connections_is_never_exceeded() {
    let short = Duration::from_micros(300);
    for max in [1, 2, 4] {
        let setup = Setup::new(max, |config| {
            config.max_conn_idle_time = Some(short);
            config.max_conn_lifetime = Some(short);
            config.max_conn_lifetime_jitter = short;
        });
        let done = AtomicBool::new(false);
        thread::scope(|scope| {
            let users: Vec<_> = (0..8)
                .map(|user| {
                    let setup = &setup;
                    scope.spawn(move || {
                        for turn in 0..3_000 {
                            let mut lease = setup.take();
                            if (turn + user) % 7 == 0 {
                                let call = Call::until(Deadline::NONE);
                                lease.session().unwrap().ping(&call).unwrap_err();
                            }
                            match turn % 5 {
                                0 => lease.discard(),
                                _ => drop(lease),
                            }
                        }
                    })
                })
                .collect();
            scope.spawn(|| {
                let call = Call::until(Deadline::NONE);
                let mut turn = 0;
                while !done.load(Ordering::Relaxed) {
                    match turn % 4 {
                        0 => setup.endpoint.reset(),
                        1 => setup.inner.fill(&setup.endpoint, max, None, &call).unwrap(),
                        _ => setup.endpoint.tidy(),
                    }
                    turn += 1;
                    let (connections, idle) = setup.endpoint.queue.items();
                    assert!(
                        connections <= max && idle <= connections,
                        "{connections} connections, {idle} idle"
                    );
                    thread::yield_now();
                }
            });
            for user in users {
                user.join().unwrap();
            }
            done.store(true, Ordering::Relaxed);
        });
        assert!(setup.world.most.load(Ordering::SeqCst) <= max);
        assert_eq!(
            (
                setup.endpoint.queue.in_use(),
                setup.endpoint.queue.waiting()
            ),
            (0, 0)
        );
        setup.endpoint.retire();
        assert_eq!(
            (setup.world.open(), setup.endpoint.queue.items()),
            (0, (0, 0))
        );
    }
}
