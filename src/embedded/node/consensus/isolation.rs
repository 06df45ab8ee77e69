//! Tells a node that the network has cut off from its peers from one whose peers are only busy.
//!
//! The kernel accepts connections for a busy process, so only a peer that accepts none counts as unreachable.

use std::time::Duration;

use crate::dqlite::voters::Voters;
use crate::embedded::thread::start_thread;
use crate::error::ErrorKind;
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::net::dial::Dialer;

/// The time for an answer, and for each of two attempts to connect.
pub(crate) const LIMIT: Duration = Duration::from_millis(250);

/// Reports whether `address` accepts no connection. `plain` dials without TLS, whose handshake needs the process.
pub(crate) fn is_unreachable(plain: &Dialer, address: &str, call: &Call<'_>) -> bool {
    // One attempt may fail for a lost packet, or because this thread did not run.
    (0..2).all(|_| {
        let dialled = plain.dial(address, call);
        dialled.is_err_and(|error| error.kind() == ErrorKind::Connect && !error.is_local())
    })
}

/// Reports whether so many `voters` are unreachable that `leader` can have no majority. It takes three times [`LIMIT`] at most.
pub(crate) fn lacks_majority(
    leader: &str,
    voters: &mut Voters,
    plain: &Dialer,
    call: &Call<'_>,
) -> bool {
    voters.begin();
    let bounded = call.at_most(Deadline::after(LIMIT));
    if voters.finish(leader, LIMIT, &bounded).is_ok() || call.check().is_err() {
        return false;
    }
    let (sender, receiver) = std::sync::mpsc::channel();
    let dial = |address: &str| {
        let (plain, address, sender) = (plain.clone(), address.to_owned(), sender.clone());
        start_thread("quorate-watch", "that dials a voter", move || {
            let call = Call::until(Deadline::after(LIMIT * 4));
            // The receiver outlives the threads.
            let _ = sender.send(is_unreachable(&plain, &address, &call));
        })
    };
    // A voter without a thread counts as reachable.
    let threads: Vec<_> = voters.addresses().map(dial).collect();
    let count = threads.len();
    for thread in threads.into_iter().flatten() {
        // The panic hook has reported a panic.
        let _ = thread.join();
    }
    let unreachable = receiver.try_iter().filter(|is| *is).count();
    unreachable > 0 && count - unreachable < voters.needed()
}
