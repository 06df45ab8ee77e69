//! Finds an instance that tells the topology: the one that did last time, or else the first that responds.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::config::postgres::Scheme;
use crate::error::{Error, ErrorKind, NodeCause, Result};
use crate::net::call::Call;
use crate::net::deadline::Deadline;
use crate::picodata::discovery::{
    INSTANCES_BRIEF, discover, has_topology, read_leader, read_peers,
};
use crate::picodata::members::Visit;
use crate::picodata::members::wildcards::{resolve_wildcards, wildcard_port};
use crate::picodata::refusals::{is_final, is_permanent_refusal};
use crate::picodata::status::Status;
use crate::picodata::watch::{Found, Memory, Reading, Watch};
use crate::pool::driver::Attempt;
use crate::postgres::login::Destination;
use crate::postgres::server::Server;
use crate::postgres::session::PostgresSession;
use crate::system;

/// The time limit for one instance to return the topology, before another one is asked.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(3);
/// The text of the error if no host of a PostgreSQL server responds.
const NO_HOST: &str = "no host can be reached";

/// A view of the topology, or what a server without one means for the pool.
type Answer = Result<Reading, Found>;

impl Watch {
    /// Returns a session with the first of the pool's hosts that responds, whichever server it is.
    pub(in crate::picodata) fn connect_to_any(&self, call: &Call<'_>) -> Result<PostgresSession> {
        let hosts = self.members.seeds.clone();
        self.try_each(hosts, Vec::new(), NO_HOST, call, |host, call| {
            self.login.connect(
                self.first_login(host, &self.members.seeds),
                Attempt::ALONE,
                call,
            )
        })
    }

    /// A refused password is tried at a second host only if that spares a third one. A program that starts again and again with a
    /// mistyped password must not lock the user out everywhere.
    fn first_login<'a>(&self, host: &'a str, all: &[Arc<str>]) -> Destination<'a> {
        match !self.cluster.is_known() && BTreeSet::from_iter(all).len() > 2 {
            true => Destination::one_of_several(host),
            false => host.into(),
        }
    }

    /// Returns the hosts that the program has given for reading the topology.
    pub(super) fn given(&self) -> &[Arc<str>] {
        (self.service.as_ref()).map_or(&self.members.seeds, |service| &service.hosts)
    }

    /// Returns the address at which the cluster was found, or is being found.
    pub(super) fn origin(&self, memory: &Memory, source: &Arc<str>) -> Arc<str> {
        Arc::clone(memory.origin.as_ref().unwrap_or(source))
    }

    /// Returns the servers from which the topology can be read, in the order in which to try them.
    fn sources(&self) -> Vec<Arc<str>> {
        let known = match self.service {
            Some(_) => Vec::new(),
            None => self.cluster.addresses(),
        };
        let (failed, sound): (Vec<_>, Vec<_>) =
            (known.into_iter()).partition(|address| self.cluster.is_left_out(address));
        let mut sources = sound;
        for source in self.given().iter().cloned().chain(failed) {
            if !sources.contains(&source) {
                sources.push(source);
            }
        }
        sources
    }

    fn is_picodata(&self) -> bool {
        self.cluster.is_known() || self.scheme == Scheme::Picodata
    }

    /// Reads the topology from the first source that responds.
    pub(super) fn first_reading(&self, memory: &Memory, call: &Call<'_>) -> Result<Answer> {
        let rights = (self.service.as_ref()).map_or(&self.rights, |service| &service.rights);
        if let Some(refusal) = rights.refusal(INSTANCES_BRIEF) {
            return Err(refusal);
        }
        let mut causes = Vec::new();
        let last = match self.service {
            // An instance that has had a better view is not asked in place of the service.
            Some(_) => self.given().iter().find_map(|host| self.take(host)),
            None => (memory.source.as_ref())
                .filter(|address| !self.cluster.is_left_out(address))
                .and_then(|address| self.take(address)),
        };
        if let Some(visit) = last {
            let address = Arc::clone(&visit.address);
            match self.read_from(
                visit,
                memory,
                &call.at_most(Deadline::after(SOURCE_TIMEOUT)),
            ) {
                Ok(answer) => return Ok(answer),
                Err(error) => {
                    call.check()?;
                    (self.logger).debug(format_args!("{address}: reading the topology: {error}"));
                    causes.push(cause(&address, error));
                }
            }
        }
        let fault = match self.is_picodata() {
            true => "the topology of the cluster cannot be read from any instance",
            false => NO_HOST,
        };
        self.try_each(self.sources(), causes, fault, call, |address, call| {
            if !self.cluster.is_known() {
                return self.meet(address, call);
            }
            let began = system::now();
            let visit = self.visit(address, call)?;
            let login_time = Some(system::elapsed(began));
            let answer = self.read_from(visit, memory, call)?;
            Ok(answer.map(|reading| Reading {
                login_time,
                ..reading
            }))
        })
    }

    /// Reads the topology of whichever cluster a given host leads to.
    fn meet(&self, host: &Arc<str>, call: &Call<'_>) -> Result<Answer> {
        let began = system::now();
        let mut session =
            (self.login()).connect(self.first_login(host, self.given()), Attempt::ALONE, call)?;
        if session.options.server == Server::Postgres && !has_topology(&mut session, call)? {
            return Ok(Err(self.plain(session)));
        }
        let visit = Visit::of(host, session, call)?;
        let login_time = Some(system::elapsed(began));
        let answer = self.read_from(visit, &Memory::default(), call)?;
        Ok(answer.map(|reading| Reading {
            login_time,
            ..reading
        }))
    }

    /// The session is not kept if it is with a service, whose servers are not the hosts.
    fn plain(&self, session: PostgresSession) -> Found {
        Found::Postgres(self.service.is_none().then(|| Box::new(session)))
    }

    pub(super) fn read_from(
        &self,
        mut visit: Visit,
        memory: &Memory,
        call: &Call<'_>,
    ) -> Result<Answer> {
        let (session, rights) = (&mut visit.session, self.rights_at(&visit.address));
        let leader = read_leader(session, call)?;
        let Some(mut instances) = discover(session, leader, rights, &self.logger, call)? else {
            return Ok(Err(self.plain(visit.session)));
        };
        self.members.check_cluster(&instances)?;
        if instances.iter().any(|one| wildcard_port(one).is_some()) {
            let origin = self.origin(memory, &visit.address);
            resolve_wildcards(&mut instances, &read_peers(session, call)?, &origin);
        }
        let own = (instances.iter()).find(|one| Some(&one.uuid) == visit.uuid.as_ref());
        let status = match own.filter(|_| instances.len() > 1) {
            Some(own) => Status::read(own, session, call)?,
            None => Status::default(),
        };
        Ok(Ok(Reading {
            visit,
            instances,
            has_leader: leader.raft_id.is_some(),
            status,
            login_time: None,
        }))
    }

    /// Calls `visit` with one server after the other until it succeeds.
    ///
    /// # Errors
    ///
    /// An error that every other server would return as well, with its node; otherwise `fault`, with `causes` and the
    /// error of each server.
    fn try_each<R>(
        &self,
        mut servers: Vec<Arc<str>>,
        mut causes: Vec<NodeCause>,
        fault: &str,
        call: &Call<'_>,
        visit: impl Fn(&Arc<str>, &Call<'_>) -> Result<R>,
    ) -> Result<R> {
        servers.sort_by_cached_key(|address| self.login().is_tried_last(address));
        let mut servers = servers.into_iter().peekable();
        let mut refusal = None;
        while let Some(address) = servers.next() {
            // A slow login must not keep a pool from ever finding its servers.
            let is_last_chance = servers.peek().is_none() && !self.cluster.is_known();
            let limit = SOURCE_TIMEOUT.saturating_add(self.login().allowance(is_last_chance));
            match visit(&address, &call.at_most(Deadline::after(limit))) {
                Ok(found) => return Ok(found),
                Err(error)
                    if error.kind() == ErrorKind::Tls
                        || error.refuses_session() && self.login().may_try_others(&error) =>
                {
                    refusal.get_or_insert(error.with_node(&*address));
                }
                Err(error)
                    if is_final(&error)
                        || (!self.is_picodata() && is_permanent_refusal(&error)) =>
                {
                    return Err(error.with_node(&*address));
                }
                Err(error) => {
                    causes.push(cause(&address, error));
                    if let Err(end) = call.check() {
                        return Err(refusal
                            .filter(|_| end.kind() == ErrorKind::Timeout)
                            .unwrap_or(end));
                    }
                }
            }
        }
        if let Some(refusal) = refusal {
            return Err(refusal);
        }
        // Without the wrapping, which would call the error a transient failure to connect.
        if causes
            .iter()
            .all(|cause| is_permanent_refusal(&cause.error))
            && !causes.is_empty()
        {
            let first = causes.swap_remove(0);
            return Err(first.error.with_node(first.node));
        }
        Err(Error::unreachable(fault, causes))
    }
}

fn cause(address: &str, error: Error) -> NodeCause {
    NodeCause {
        node: address.to_owned(),
        error,
    }
}
