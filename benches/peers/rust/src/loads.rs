//! Answers each load of `benches/peers/callers.py` with the turns of all drivers. The peer is libpq, with prepared statements
//! and a pool that serves its callers in turn.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use quorate::Pool;
use serde_json::{Value, json};

use crate::libpq::{Client, Prepared};
use crate::measure::cpu_time;

const ROWS: usize = 100_000;

/// Runs the usual text or the slow one with an id.
type Statement<'a> = Box<dyn Fn(bool, i64) + Sync + 'a>;

struct Load<'a> {
    url: &'a str,
    sql: &'a str,
    slow: &'a str,
    /// A slow text whose timeout each caller meets before a turn, for `scaling.py`.
    burst: &'a str,
    callers: usize,
    connections: usize,
    turn: Duration,
}

pub(crate) fn measure_all() {
    for line in std::io::stdin().lines() {
        let asked: Value = serde_json::from_str(&line.unwrap()).unwrap();
        let text = |name| asked[name].as_str().unwrap();
        let number = |name| asked[name].as_u64().unwrap() as usize;
        let load = Load {
            url: text("url"),
            sql: text("sql"),
            slow: text("slow"),
            burst: asked["burst"].as_str().unwrap_or_default(),
            callers: number("callers"),
            connections: number("connections"),
            turn: Duration::from_secs_f64(asked["seconds"].as_f64().unwrap()),
        };
        let mut drivers = vec![("off", load.ours("off")), ("on", load.ours("on"))];
        if !load.url.starts_with("dqlite") && asked["alone"].is_null() {
            drivers.push(("libpq", load.libpq()));
        }
        let mut turns = Vec::new();
        for _ in 0..=number("turns") {
            turns.extend(drivers.iter().map(|(name, run)| load.turn(name, run)));
            drivers.rotate_left(1);
        }
        // The first round opens the connections.
        println!("{}", Value::from(turns.split_off(drivers.len())));
    }
}

type Connection = (Client, [Prepared; 2]);

impl Load<'_> {
    fn reads(&self) -> bool {
        self.sql.starts_with("SELECT")
    }

    fn text(&self, is_slow: bool) -> &str {
        if is_slow && !self.slow.is_empty() {
            self.slow
        } else {
            self.sql
        }
    }

    fn ours(&self, mode: &str) -> Statement<'_> {
        let url = format!(
            "{}&pool_max_conns={}&multiplexing={mode}",
            self.url, self.connections
        );
        let pool = Pool::open(&url).unwrap();
        Box::new(move |is_slow, id| {
            if is_slow && !self.burst.is_empty() {
                let impatient = pool.within(Duration::from_millis(90));
                impatient.exec(self.burst, [id]).unwrap_err();
            } else if self.reads() {
                let row: (i64, f64, String) = pool.query_row(self.text(is_slow), [id]).unwrap();
                assert_eq!(row.0, id);
            } else {
                pool.exec(self.sql, [id]).unwrap();
            }
        })
    }

    fn libpq(&self) -> Statement<'_> {
        let open = |_| {
            let mut client = Client::connect(self.url);
            let prepared = [
                client.prepare("usual", self.text(false)),
                client.prepare("slow", self.text(true)),
            ];
            (client, prepared)
        };
        let idle: Vec<Connection> = (0..self.connections.min(self.callers)).map(open).collect();
        let pool = Mutex::new((idle, VecDeque::<SyncSender<Connection>>::new()));
        Box::new(move |is_slow, id| {
            let mut locked = pool.lock().unwrap();
            let (mut client, prepared) =
                locked.0.pop().ok_or(locked).unwrap_or_else(|mut locked| {
                    let (sender, receiver) = sync_channel(1);
                    locked.1.push_back(sender);
                    drop(locked);
                    receiver.recv().unwrap()
                });
            match self.reads() {
                true => assert_eq!(client.point(&prepared[usize::from(is_slow)], id).0, id),
                false => client.write(&prepared[0], id),
            }
            let mut locked = pool.lock().unwrap();
            match locked.1.pop_front() {
                Some(next) => {
                    drop(locked);
                    next.send((client, prepared)).unwrap();
                }
                None => locked.0.push((client, prepared)),
            }
        })
    }

    fn turn(&self, driver: &str, run: &Statement<'_>) -> Value {
        thread::scope(|scope| {
            for _ in (0..self.callers).filter(|_| !self.burst.is_empty()) {
                scope.spawn(|| run(true, 100));
            }
        });
        let (begun, used) = (Instant::now(), cpu_time());
        let call = |caller: usize| {
            let (mut times, mut last) = (Vec::new(), begun.elapsed());
            for number in 0.. {
                let id = ((number * 7919 + caller * 31) % ROWS + 1) as i64;
                let is_slow = !self.slow.is_empty() && id % 100 == 0;
                run(is_slow, id);
                let before = std::mem::replace(&mut last, begun.elapsed());
                times.extend((!is_slow).then(|| last - before));
                if last >= self.turn {
                    break;
                }
            }
            times
        };
        let mut times: Vec<Duration> = thread::scope(|scope| {
            let callers = (0..self.callers).map(|caller| scope.spawn(move || call(caller)));
            let callers: Vec<_> = callers.collect();
            callers
                .into_iter()
                .flat_map(|one| one.join().unwrap())
                .collect()
        });
        let (wall, cpu) = (begun.elapsed(), cpu_time() - used);
        times.sort_unstable();
        let nanos = |time: Duration| time.as_nanos() as u64;
        let p99 = times[times.len() * 99 / 100];
        json!({"driver": driver, "calls": times.len(), "wall_ns": nanos(wall), "cpu_ns": nanos(cpu), "p99_ns": nanos(p99)})
    }
}
