//! The connections behind a [`Pool`](crate::Pool), and the servers that they go to.
//!
//! Callers open connections themselves, within their own deadlines, so the cause of a failure reaches them at once.
//! Only a connection that a call may have no time for is opened on a separate thread, which completes it for the next
//! call. This is why no pool of another crate is used: r2d2, for one, opens all connections on its own threads
//! without the caller's deadline, reports each cause as a timeout, and retries permanent errors.
//!
//! | file | contents |
//! | --- | --- |
//! | `driver` | the traits that a database implements, and which of their methods may block; `capabilities`: those that only one does |
//! | `inner` | the state that all handles of a pool share |
//! | `running` | that state with its worker, until the last handle is dropped |
//! | `cluster` | the known instances, the health of each, and the choice of one |
//! | `checkout` | how a call gets a connection: from which endpoint, and which one there |
//! | `node_pool`, `queue` | the connections of one endpoint: their limit, the waiters, those in use, the idle ones |
//! | `opening` | how new connections are opened, and the statements that run on each |
//! | `limit` | the limit of the server, where it is below that of the pool |
//! | `contenders` | the writes that wait for dqlite's lock without a connection, so that reads get one |
//! | `writers` | the calls that wait for the write lock of a dqlite server that has no queue |
//! | `groups` | the writes that wait to share a commit there; `carried`: the counters of their connections |
//! | `shared_commits` | whether the server is such a one, and the count of the commits that were shared |
//! | `multiplex` | the calls that share a connection instead of waiting for one |
//! | `ticket`, `answer` | one statement between its caller and either of these, and its result in memory |
//! | `announcer` | how a host program that waits by itself learns of such results |
//! | `watches` | the waits for changes of tables; `changes`: what they need of a connection |
//! | `worker` | the thread that reads the topology and keeps the minimum number of connections |
//! | `lookout` | ends the waits for a silent server that another one has replaced |
//! | `timer` | the one thread that waits for the workers of all pools |
//! | `stats` | the statistics |

pub(crate) mod announcer;
pub(crate) mod answer;
pub(crate) mod capabilities;
pub(crate) mod carried;
pub(crate) mod changes;
mod checkout;
pub(crate) mod cluster;
pub(crate) mod contenders;
pub(crate) mod copying;
pub(crate) mod driver;
pub(crate) mod groups;
pub(crate) mod inbox;
pub(crate) mod inner;
mod limit;
pub(crate) mod lookout;
pub(crate) mod multiplex;
pub(crate) mod node_pool;
pub(crate) mod opening;
pub(crate) mod pages;
pub(crate) mod parking;
pub(crate) mod queue;
pub(crate) mod running;
pub(crate) mod shared_commits;
pub(crate) mod stats;
pub(crate) mod ticket;
mod timer;
mod watches;
mod worker;
pub(crate) mod writers;
