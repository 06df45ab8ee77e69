//! A request that is refused gets its own error, and harms no other.

use std::time::Duration;

use super::client::{Answer, BUSY, PARK};
use super::{connect, start};
use crate::common::raw::Raw;

const FINALIZE: u8 = 7;
const COPY: u8 = 100;
const NOT_FOUND: u64 = 12;

#[test]
fn an_unknown_statement_ends_no_transaction() {
    let begins_whole = 0x4e33;
    let cluster = start(1, &[]);
    let mut client = connect(&cluster);
    assert_eq!(client.run_with("BEGIN", begins_whole), Answer::Changes(0));
    client.send_request(FINALIZE, 0, &[77 << 32]);
    assert_eq!(client.answer(), Answer::Failure(NOT_FOUND));
    client.exec("COMMIT");
}

#[test]
fn the_end_of_a_turn_refuses_only_statements() {
    let (begins_turn, continues_turn, counters) = (0x5431, 0x5432, 5);
    let cluster = start(1, &[]);
    let mut client = connect(&cluster);
    client.run_with("SELECT 1", begins_turn);
    // A turn lasts 25 ms.
    std::thread::sleep(Duration::from_millis(60));
    client.send_request(PARK, continues_turn, &[0]);
    client.send_request(COPY, continues_turn, &[counters, 0, 0, 0]);
    assert_eq!(client.answer(), Answer::Other);
    let late = client.run_with("SELECT 1", continues_turn);
    assert_eq!(late, Answer::Failure(BUSY));
}

#[test]
fn a_leader_does_not_deny_that_it_leads() {
    let cluster = start(1, &[]);
    let mut client = Raw::connect(cluster.address(0)).unwrap();
    let load_of_one_page = [4u64, 0, 1, 0].map(u64::to_le_bytes).concat();
    let error = client.ask(COPY, &load_of_one_page, COPY).unwrap_err();
    assert_eq!(error.code(), Some(NOT_FOUND));
}
