//! A node that is silent amid its promotion delays no other, and is still promoted if it answers later.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use quorate::dqlite::app::AppBuilder;
use quorate::dqlite::store::{NodeInfo, NodeRole};

use crate::common::cluster::{Cluster, DEADLINE};
use crate::common::raw::{Raw, STANDBY, VOTER, frame};
use crate::common::wait_for;
use crate::joining::{Site, ready};

const LEADER: u8 = 0;
const ASSIGN: u8 = 13;
const REMOVE: u8 = 14;
const FAILURE: u8 = 0;
const EMPTY: u8 = 8;

/// Repeats a change while another one is in progress. [`DEADLINE`] is shorter than the time for which raft waits for a node.
fn change<E>(cluster: &Cluster, request: impl Fn(&mut Raw) -> Result<(), E>) {
    wait_for("a change of the members", DEADLINE, || {
        let mut leader = Raw::connect(cluster.address(0)).ok()?;
        leader.set_timeout(DEADLINE);
        request(&mut leader).ok()
    });
}

/// A request for a promotion, whose answer is read later.
struct Promotion(TcpStream);

impl Promotion {
    /// Adds a spare, silences it, and asks the first node to make it a voter.
    fn of_silent(cluster: &mut Cluster, silence: fn(&mut Cluster, usize)) -> (usize, Promotion) {
        let node = cluster.add();
        silence(cluster, node);
        let id = cluster.id(node);
        change(cluster, |leader| leader.add(id, cluster.address(node)));
        let mut promotion = Promotion(TcpStream::connect(cluster.address(0)).unwrap());
        promotion.0.set_read_timeout(Some(DEADLINE)).unwrap();
        // Once the first request is answered, the second is ahead of those of any later connection.
        let requests = [
            1u64.to_le_bytes().to_vec(),
            frame(LEADER, 0, &[0; 8]),
            frame(ASSIGN, 0, &[id, VOTER].map(u64::to_le_bytes).concat()),
        ];
        promotion.0.write_all(&requests.concat()).unwrap();
        promotion.answer();
        (node, promotion)
    }

    /// Returns the type of the next answer.
    fn answer(&mut self) -> u8 {
        let mut header = [0; 8];
        self.0.read_exact(&mut header).unwrap();
        let words = u32::from_le_bytes(header[..4].try_into().unwrap());
        let mut body = vec![0; words as usize * 8];
        self.0.read_exact(&mut body).unwrap();
        header[4]
    }
}

fn role(cluster: &Cluster, node: usize) -> u64 {
    let members = wait_for("the members", DEADLINE, || {
        Raw::connect(cluster.address(0)).ok()?.cluster().ok()
    });
    let member = members.iter().find(|one| one.id == cluster.id(node));
    member.unwrap().role
}

/// With this latency, a leader keeps its role although its second voter is starved for seconds.
fn patient_node() -> Cluster {
    Cluster::start_with(1, &["--network-latency", "300"])
}

#[test]
fn a_silent_node_delays_no_other_change_and_is_promoted_when_it_answers() {
    type Step = fn(&mut Cluster, usize);
    let stop: [Step; 2] = [|all, one| all.stop(one), |all, one| all.cont(one)];
    for [silence, revive] in [[Cluster::kill, Cluster::restart], stop] {
        let mut cluster = patient_node();
        let (late, mut promotion) = Promotion::of_silent(&mut cluster, silence);
        let other = cluster.add();
        let id = cluster.id(other);
        change(&cluster, |leader| leader.add(id, cluster.address(other)));
        change(&cluster, |leader| leader.assign(id, STANDBY));
        revive(&mut cluster, late);
        assert_eq!(promotion.answer(), EMPTY);
        assert_eq!(role(&cluster, late), VOTER);
    }
}

#[test]
fn a_suspended_promotion_ends_with_another_change_of_its_node_or_with_the_leader() {
    let mut cluster = Cluster::start(1);
    let [mut removed, mut reassigned, _left] =
        [(); 3].map(|()| Promotion::of_silent(&mut cluster, Cluster::kill).1);
    change(&cluster, |leader| {
        leader
            .ask(REMOVE, &cluster.id(1).to_le_bytes(), EMPTY)
            .map(drop)
    });
    assert_eq!(removed.answer(), FAILURE);
    change(&cluster, |leader| leader.assign(cluster.id(2), STANDBY));
    assert_eq!(reassigned.answer(), FAILURE);
    assert!(cluster.terminate(0).success(), "{}", cluster.log(0));
}

/// These apps take a role only at their start.
#[test]
fn a_node_that_had_the_whole_log_is_promoted_only_after_an_answer() {
    let mut cluster = patient_node();
    let node = cluster.add();
    let id = cluster.id(node);
    change(&cluster, |leader| leader.add(id, cluster.address(node)));
    change(&cluster, |leader| leader.assign(id, STANDBY));
    wait_for("the stand-by has the whole log", DEADLINE, || {
        let members = Raw::connect(cluster.address(node)).ok()?.cluster().ok()?;
        members.iter().any(|one| one.role == STANDBY).then_some(())
    });
    cluster.stop(node);
    let mut leader = Raw::connect(cluster.address(0)).unwrap();
    leader.set_timeout(Duration::from_secs(1));
    assert!(leader.assign(id, VOTER).is_err());
    assert_eq!(role(&cluster, node), STANDBY);
    cluster.cont(node);
    wait_for("the promotion", DEADLINE, || {
        (role(&cluster, node) == VOTER).then_some(())
    });
}

fn app(site: &Site, node: u16) -> AppBuilder {
    let app = site.app(node).roles_interval(Duration::from_secs(3600));
    app.early_standby(false)
        .cluster((node > 1).then(|| site.address(1)))
}

#[test]
fn the_stand_by_becomes_a_voter_before_the_third_node() {
    let site = Site::new();
    let first = ready(app(&site, 1));
    let (second, client) = (ready(app(&site, 2)), first.cluster().unwrap());
    let assigned = client
        .within(DEADLINE)
        .assign(second.id(), NodeRole::StandBy);
    assigned.unwrap();
    let is_voter = |node: &NodeInfo| node.id == second.id() && node.role == NodeRole::Voter;
    // Nobody listens at its address, so its own promotion does not end.
    let start_third = || {
        let third = app(&site, 3).node(|node| node.bind_address(&site.address(4)));
        (third.start().unwrap(), Instant::now())
    };
    let mut third = Some(start_third());
    wait_for("the stand-by is a voter", DEADLINE * 2, || {
        // On an overloaded machine, the third node may have taken the second for lost.
        if third
            .take_if(|(_, began)| began.elapsed() > DEADLINE / 2)
            .is_some()
        {
            third = Some(start_third());
        }
        let nodes = client.within(DEADLINE).nodes().ok()?;
        nodes.iter().any(is_voter).then_some(())
    });
}

#[test]
fn a_new_node_does_not_wait_for_the_promotion_of_a_spare_that_is_gone() {
    let site = Site::new();
    let first = ready(app(&site, 1));
    let client = first.cluster().unwrap().within(DEADLINE);
    client.add(2, &site.address(2)).unwrap();
    let third = app(&site, 3).start().unwrap();
    // Raft waits for 50 s.
    third.ready(DEADLINE * 2).unwrap();
}
