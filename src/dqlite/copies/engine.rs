//! The request COPY of this project's libdqlite (`engine/src/storage/copies.c`).
//! `extensions.h` beside it describes the actions.

use std::io;
use std::ops::Range;

use crate::dqlite::copies::link::{Link, receive_patiently, text};
use crate::dqlite::copies::pages::{self, Sink, invalid, read_text, read_word, unwrapped};
use crate::dqlite::facts::Facts;
use crate::dqlite::wire::WORD;
use crate::dqlite::wire::extensions::{
    COPY_DIGESTS, COPY_FACTS, COPY_LIMITS, COPY_PAGES, COPY_PIN, COPY_STATE, DATA_LIMIT_MASK,
    HAS_QUOTA, REQUEST_COPY, TAKES_ALL_ROOM,
};
use crate::dqlite::wire::request::Request;
use crate::error::{Error, ErrorKind, Result};

/// The number of pages of one request.
pub(super) const STEP: u32 = 512;

pub(crate) struct State {
    pub(crate) applied: u64,
    pub(crate) stored: u64,
    pub(crate) term: u64,
    pub(super) names: Vec<String>,
}

/// A database that a connection has pinned.
pub(super) struct Pin {
    pub(super) pages: u32,
    pub(super) page_size: usize,
}

impl Pin {
    /// A database that the node does not have has no pages.
    pub(super) fn read(body: &mut &[u8]) -> io::Result<Pin> {
        Ok(match (read_word(body)?, read_word(body)?) {
            (0, _) => Pin {
                pages: 0,
                page_size: 0,
            },
            (pages, size) => Pin {
                pages: pages::page_number(pages)?,
                page_size: pages::page_size(size)?,
            },
        })
    }

    /// Returns the indexes of the pages, as many at a time as one request is for.
    pub(super) fn steps(&self) -> impl Iterator<Item = Range<u32>> + use<> {
        let pages = self.pages;
        let step = move |first: u32| first..first.saturating_add(STEP).min(pages);
        (0..pages).step_by(STEP as usize).map(step)
    }
}

/// Leaves the answer in the channel.
pub(super) fn request(
    link: &mut Link,
    (action, name): (u64, &str),
    first: u64,
    count: u64,
) -> Result<()> {
    let patience = link.patience;
    link.run(|channel, call| {
        channel.queue(&Request::Copy {
            action,
            first,
            count,
            name,
        })?;
        channel.flush(call)?;
        receive_patiently(channel, patience)?;
        match channel.kind() {
            REQUEST_COPY => Ok(()),
            _ => Err(channel.unexpected("COPY")),
        }
    })
}

pub(super) fn unreadable(error: io::Error) -> Error {
    unwrapped(
        error,
        ErrorKind::Protocol,
        "the response to COPY cannot be read",
    )
}

pub(super) fn ask<R>(
    link: &mut Link,
    what: (u64, &str),
    pages: Range<u32>,
    read: impl FnOnce(&mut &[u8]) -> io::Result<R>,
) -> Result<R> {
    request(link, what, pages.start.into(), pages.len() as u64)?;
    link.run(|channel, _| read(&mut channel.body()).map_err(unreadable))
}

/// The size of all databases, and what the nodes can hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// In bytes.
    pub size: u64,
    /// The smallest quota of a voter, if any has one.
    pub quota: Option<u64>,
    /// Whether that refuses writes.
    pub is_full: bool,
    /// The id of each node that has told the leader, with its quota, or else the bytes that it is safe for.
    pub nodes: Vec<(u64, u64)>,
    /// Whether the node that has answered has a quota, and not merely all the room that it can use.
    pub has_quota: bool,
}

/// Returns `None` if the node runs another libdqlite, or a release that lacks the action.
fn ask_if_known<R>(
    link: &mut Link,
    action: u64,
    read: impl FnOnce(&mut &[u8]) -> io::Result<R>,
) -> Result<Option<R>> {
    const SQLITE_MISUSE: i32 = 21;
    if !link.channel.has_own_engine() {
        return Ok(None);
    }
    match ask(link, (action, ""), 0..0, read) {
        Err(error) if error.code() == Some(SQLITE_MISUSE) => Ok(None),
        answer => answer.map(Some),
    }
}

pub(super) fn limits(link: &mut Link) -> Result<Option<Limits>> {
    ask_if_known(link, COPY_LIMITS, |body| {
        let mut limits = Limits {
            size: read_word(body)?,
            quota: Some(read_word(body)?).filter(|quota| *quota > 0),
            is_full: read_word(body)? != 0,
            nodes: Vec::new(),
            has_quota: false,
        };
        while !body.is_empty() {
            let (id, figure) = (read_word(body)?, read_word(body)?);
            limits.has_quota |=
                limits.nodes.is_empty() && figure & (HAS_QUOTA | TAKES_ALL_ROOM) == HAS_QUOTA;
            limits.nodes.push((id, figure & DATA_LIMIT_MASK));
        }
        Ok(limits)
    })
}

pub(super) fn facts(link: &mut Link) -> Result<Option<Facts>> {
    ask_if_known(link, COPY_FACTS, |body| {
        let text = body.split(|byte| *byte == 0).next().unwrap_or_default();
        Facts::decode(text).ok_or_else(|| invalid("it does not describe a node"))
    })
}

/// Returns `None` if the node runs another libdqlite.
pub(super) fn state(link: &mut Link) -> Result<Option<State>> {
    if !link.channel.has_own_engine() {
        return Ok(None);
    }
    ask(link, (COPY_STATE, ""), 0..0, |body| {
        let (applied, stored, term) = (read_word(body)?, read_word(body)?, read_word(body)?);
        let mut names = Vec::new();
        while !body.is_empty() {
            names.push(text(read_text(body)?).map_err(io::Error::other)?);
        }
        Ok(Some(State {
            applied,
            stored,
            term,
            names,
        }))
    })
}

pub(super) fn pin(link: &mut Link, name: &str) -> Result<Pin> {
    ask(link, (COPY_PIN, name), 0..0, Pin::read)
}

/// Returns pinned pages, side by side.
pub(super) fn pages<'a>(link: &'a mut Link, pin: &Pin, pages: Range<u32>) -> Result<&'a [u8]> {
    let size = pages.len() * pin.page_size;
    ask(link, (COPY_PAGES, ""), pages, |body| check_size(body, size))?;
    Ok(link.channel.body())
}

fn check_size(body: &[u8], size: usize) -> io::Result<()> {
    match body.len() == size {
        true => Ok(()),
        false => Err(invalid("it is not for the pages that were asked for")),
    }
}

/// Returns the digests of pinned pages.
pub(super) fn digests(link: &mut Link, pages: Range<u32>) -> Result<Vec<u64>> {
    if pages.is_empty() {
        return Ok(Vec::new());
    }
    ask(link, (COPY_DIGESTS, ""), pages.clone(), |body| {
        check_size(body, pages.len() * WORD)?;
        pages.map(|_| read_word(body)).collect()
    })
}

/// Passes the pages of a database of about `size` bytes to `sink`, whichever libdqlite the node runs.
pub(super) fn read_any(link: &mut Link, name: &str, size: u64, sink: Sink<'_>) -> Result<()> {
    if !link.channel.has_own_engine() {
        return link.dump(name, size, sink);
    }
    let pin = pin(link, name)?;
    for step in pin.steps() {
        let pages = pages(link, &pin, step.clone())?.chunks(pin.page_size);
        (step.zip(pages)).try_for_each(|(index, page)| sink(index + 1, page))?;
    }
    Ok(())
}
