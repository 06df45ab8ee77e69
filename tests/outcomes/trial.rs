//! Runs one combination: brings its call to the point of its failure, interrupts it there, and looks at the tables.

use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use quorate::{CancelHandle, Config, Connection, Deadline, Pool};

use crate::case::{Action, Case, Failure, Point};
use crate::common::proxy::{Direction, Proxy};
use crate::program::{Program, Reports};
use crate::server::{Database, Server};
use crate::verdict::{Evidence, Found, Verdict};
use crate::write::Statement;

/// The deadline of a call that is to end by it. The call is held at its point until then.
const DEADLINE: Duration = Duration::from_millis(50);

/// How long a wait lasts before it is resumed: the time in which a wrong driver can give the statement up.
const PAUSE: Duration = Duration::from_millis(20);

/// The shortest pause between two looks at the server.
const POLL: Duration = Duration::from_millis(2);

/// A server, and the program's way to it through a proxy.
pub(crate) struct Bench<S> {
    database: &'static Database,
    server: S,
    proxy: Proxy,
    /// The pool of the last combination, if nothing has interrupted that.
    pool: Option<Pool>,
    /// The time limit of everything that is expected to end.
    patience: Duration,
}

/// How an interruption went.
#[derive(Default)]
struct Course {
    reached_point: bool,
    ended_in_wait: bool,
}

impl<S: Server> Bench<S> {
    pub(crate) fn new(database: &'static Database, server: S) -> Self {
        let proxy = Proxy::start(&server.address());
        Bench {
            database,
            server,
            proxy,
            pool: None,
            patience: Duration::ZERO,
        }
    }

    pub(crate) fn run(&mut self, case: Case, seed: u64, patience: Duration) -> Verdict {
        self.patience = patience;
        self.server.set_patience(patience);
        self.try_run(case, seed).unwrap_or_else(|error| {
            self.pool = None;
            self.server.replace();
            self.proxy = Proxy::start(&self.server.address());
            let faults = vec![("the server has ended or hangs", error)];
            Verdict {
                faults,
                ..Verdict::default()
            }
        })
    }

    fn try_run(&mut self, case: Case, seed: u64) -> Result<Verdict, String> {
        let program = self.prepare(case)?;
        let (reports, course) = match case.failure {
            Failure::Interrupted(point, action) => {
                let hold = self.find_hold(case, point, seed)?;
                self.interrupt(&program, point, action, hold)?
            }
            Failure::Locked => {
                // Not the shared pool, which waits for the lock.
                let pool = self.open("&busy_timeout=1ms");
                let mut connection = self.acquire(&pool)?;
                self.server.lock()?;
                let reports = program.run(&mut connection);
                self.server.unlock()?;
                (reports, Course::default())
            }
            _ => (self.run_undisturbed(&program)?, Course::default()),
        };
        let found = self.observe(&program)?;
        let ended_in_wait = course.ended_in_wait;
        let evidence = Evidence {
            case,
            program: &program,
            reports: &reports,
            found: &found,
            ended_in_wait,
        };
        Ok(Verdict {
            was_interrupted: course.reached_point,
            ..evidence.judge()
        })
    }

    fn prepare(&mut self, case: Case) -> Result<Program, String> {
        let program = Program::new(self.database, case);
        for statement in program.statements() {
            self.exec_for(statement, statement.write.before)?;
        }
        Ok(program)
    }

    fn exec_for(&mut self, statement: &Statement, text: &str) -> Result<(), String> {
        match text {
            "" => Ok(()),
            _ => self
                .server
                .exec(&statement.with_literals(text, self.database)),
        }
    }

    fn open(&self, options: &str) -> Pool {
        let url = format!("{}&pool_max_conns=1{options}", self.server.url());
        let mut config = Config::parse(&url).unwrap();
        // A dqlite node names itself as the leader, not the proxy.
        let address = self.proxy.address().to_owned();
        config.set_dial(move |_, _| {
            let stream = TcpStream::connect(&address)?;
            stream.set_nodelay(true)?;
            Ok(stream.into())
        });
        Pool::with_config(config).unwrap()
    }

    fn pool(&mut self) -> Pool {
        let pool = self.pool.take().unwrap_or_else(|| self.open(""));
        self.pool.insert(pool).clone()
    }

    fn acquire(&self, pool: &Pool) -> Result<Connection, String> {
        let acquired = pool.within(self.patience).acquire();
        let mut connection = acquired.map_err(|error| error.to_string())?;
        connection.set_deadline(Some(Deadline::after(self.patience)));
        Ok(connection)
    }

    fn run_undisturbed(&mut self, program: &Program) -> Result<Reports, String> {
        let pool = self.pool();
        Ok(program.run(&mut self.acquire(&pool)?))
    }

    /// Returns the byte at which the proxy holds the traffic, if the point is in transit. Two runs of the combination
    /// measure the traffic: the first prepares its statements, so that the second is like the third.
    fn find_hold(
        &mut self,
        case: Case,
        point: Point,
        seed: u64,
    ) -> Result<Option<(Direction, u64)>, String> {
        if point == Point::BeforeRequest {
            return Ok(Some((Direction::ToServer, 0)));
        }
        if !Point::IN_TRANSIT.contains(&point) {
            return Ok(None);
        }
        let mut start = self.proxy.stats();
        for _ in 0..2 {
            let program = self.prepare(case)?;
            start = self.proxy.stats();
            self.run_undisturbed(&program)?;
            self.observe(&program)?;
        }
        let end = self.proxy.stats();
        let last_sent = (end.bytes_to_server - start.bytes_to_server).saturating_sub(1);
        let last_received = (end.bytes_to_client - start.bytes_to_client).saturating_sub(1);
        let before_last = self.proxy.bytes_before_last_response();
        let mut random = fastrand::Rng::with_seed(seed);
        Ok(Some(match point {
            Point::AmidRequest => (Direction::ToServer, random.u64(..=last_sent)),
            Point::EndOfRequest => (Direction::ToServer, last_sent),
            Point::AmidResponse => (Direction::ToClient, random.u64(..=last_received)),
            Point::EndOfResponse => (Direction::ToClient, last_received),
            _ => (
                Direction::ToClient,
                before_last.saturating_sub(start.bytes_to_client),
            ),
        }))
    }

    fn interrupt(
        &mut self,
        program: &Program,
        point: Point,
        action: Action,
        hold: Option<(Direction, u64)>,
    ) -> Result<(Reports, Course), String> {
        let cancel = CancelHandle::new();
        let pool = self.pool();
        let mut connection = self.acquire(&pool.cancel_with(&cancel))?;
        if point.is_lock() {
            self.server.lock()?;
        }
        if let Some((direction, bytes)) = hold {
            self.proxy.hold_after(direction, bytes);
        }
        let deadline = Deadline::after(if action == Action::Deadline {
            DEADLINE
        } else {
            self.patience
        });
        connection.set_deadline(Some(deadline));
        let round_trips = self.proxy.stats().round_trips;
        let mut course = Course::default();
        let reports = thread::scope(|scope| {
            let running = scope.spawn(move || program.run(&mut connection));
            let is_at_point = |bench: &mut Self| match hold {
                Some(_) => Ok(bench.proxy.is_holding()),
                None if bench.database.waits_for_locks => bench.server.has_waiter(),
                // The driver prepares, runs, and then asks again and again.
                None => Ok(bench.proxy.stats().round_trips > round_trips + 2),
            };
            while !(course.reached_point || running.is_finished()) {
                course.reached_point = is_at_point(self)? && !deadline.has_passed();
                thread::sleep(POLL);
            }
            if course.reached_point {
                let ends_call = matches!(action, Action::Deadline | Action::Cancel);
                course.ended_in_wait =
                    ends_call && point.is_lock() && self.database.waits_for_locks;
                self.act(action, &cancel)?;
            }
            // After these, the program or the driver may go on to a statement that would wait as well.
            while !(matches!(action, Action::Deadline | Action::Cancel) || running.is_finished()) {
                self.end_waits(point)?;
                thread::sleep(POLL);
            }
            Ok::<_, String>(running.join().unwrap())
        })?;
        if course.ended_in_wait {
            // If the statement still waits after this, it will be applied.
            self.wait_until(|bench| Ok(!bench.server.has_waiter()?))?;
        }
        self.proxy.release();
        self.pool = None;
        drop(pool);
        let is_over = self.wait_until(|bench| {
            bench.end_waits(point)?;
            Ok(bench.proxy.open_connections() == 0 && bench.server.is_quiet(true)?)
        })?;
        match is_over {
            true => Ok((reports, course)),
            false => Err("it is still busy after the pool was closed".into()),
        }
    }

    fn act(&mut self, action: Action, cancel: &CancelHandle) -> Result<(), String> {
        match action {
            Action::Deadline => {}
            Action::Cancel => cancel.cancel(),
            Action::Disconnect => self.proxy.close(),
            Action::Resume => thread::sleep(PAUSE),
            Action::CancelByAdministrator | Action::Terminate => self.server.administer(action)?,
        }
        Ok(())
    }

    fn end_waits(&mut self, point: Point) -> Result<(), String> {
        match point {
            // No standby will come.
            Point::Standby if self.server.has_waiter()? => {
                self.server.administer(Action::CancelByAdministrator)
            }
            _ => self.server.unlock(),
        }
    }

    /// Returns false if the condition is not met in time.
    fn wait_until(
        &mut self,
        mut condition: impl FnMut(&mut Self) -> Result<bool, String>,
    ) -> Result<bool, String> {
        let start = Instant::now();
        loop {
            let is_late = start.elapsed() > self.patience;
            if condition(self)? {
                return Ok(true);
            }
            if is_late {
                return Ok(false);
            }
            thread::sleep(POLL.max(start.elapsed() / 2));
        }
    }

    /// Waits until the server is quiet, and returns what the statements have left.
    fn observe(&mut self, program: &Program) -> Result<Found, String> {
        if !self.wait_until(|bench| bench.server.is_quiet(false))? {
            return Err("it is still busy after the call".into());
        }
        let ids = || program.statements().map(|statement| statement.id);
        let (first, last) = (ids().min().unwrap(), ids().max().unwrap());
        let sql = format!("SELECT id, n FROM written WHERE id BETWEEN {first} AND {last}");
        let mut found = Found::new();
        for row in self.server.query(&sql)? {
            found.entry(row[0]).or_default().push(row[1]);
        }
        for statement in program.statements() {
            if !statement.write.found.is_empty() {
                let sql = statement.with_literals(statement.write.found, self.database);
                found.insert(statement.id, self.server.query(&sql)?.concat());
            }
            self.exec_for(statement, statement.write.after)?;
        }
        Ok(found)
    }
}
