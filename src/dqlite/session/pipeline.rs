//! The queries of several callers in one write, as a batch.

use crate::dqlite::session::DqliteSession;
use crate::dqlite::wire::frame::Header;
use crate::error::Result;
use crate::net::call::Call;
use crate::net::stream::ResponsePattern;
use crate::pool::capabilities::{Pipeline, Request};
use crate::pool::driver::Session;

impl Pipeline for DqliteSession {
    fn proves_reads(&self) -> bool {
        true
    }

    fn send_each(&mut self, requests: &[&Request], call: &Call<'_>) -> Result<Vec<bool>> {
        let reads = requests.iter().filter(|one| one.is_read);
        let items: Vec<_> = reads.map(|one| one.statement.clone()).collect();
        self.start_batch(&items, call)?;
        Ok(requests.iter().map(|one| one.is_read).collect())
    }

    fn has_answer(&self) -> bool {
        let whole = |(header, body): (&[u8; Header::SIZE], &[u8])| {
            let len = Header::decode(header).check(self.channel.max_message);
            len.ok().is_none_or(|len| len <= body.len())
        };
        self.is_broken() || (self.channel.stream.unread().split_first_chunk()).is_some_and(whole)
    }

    fn receive_more(&mut self, answers: usize, call: &Call<'_>) -> Result<()> {
        self.channel.stream.expect(match answers {
            ..=1 => ResponsePattern::Many,
            _ => ResponsePattern::Gathered,
        });
        self.channel.stream.fill_more(call)
    }
}
