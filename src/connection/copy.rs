//! The steps of a COPY from or to the program, for all languages.
//!
//! Only its start is retried: the data is not kept. Every error ends the COPY, and the later steps return it again, so that
//! no program can finish one that lacks a row.

use crate::connection::Connection;
use crate::error::{Error, ErrorKind, Outcome, Result};
use crate::net::call::Call;
use crate::net::cancel::CancelHandle;
use crate::net::deadline::Deadline;
use crate::pool::copying::{CopyRequest, CopyStart, Copying, RowEncoder, no_copy, not_copying};
use crate::sql::{CopyDirection, Dialect, Text};
use crate::value::ValueRef;

/// The number of bytes that are sent at once.
const CHUNK: usize = 64 * 1024;

pub(super) struct CopyState {
    start: CopyStart,
    /// What is not sent yet, or the rows that were received last.
    buffer: Vec<u8>,
    /// The number of rows, or the error, once it has ended.
    end: Option<Result<u64>>,
}

impl CopyState {
    /// Returns the encoder and the buffer of a COPY FROM that runs.
    #[inline]
    fn input(&mut self) -> Result<(&mut dyn RowEncoder, &mut Vec<u8>)> {
        match (&self.end, &mut self.start.encoder) {
            (None, Some(encoder)) => Ok((&mut **encoder, &mut self.buffer)),
            (Some(Err(error)), _) => Err(error.copy()),
            _ => Err(not_copying()),
        }
    }
}

/// Returns the COPY to a table, without its options.
pub(crate) fn statement_for_rows(target: &str) -> String {
    // The line end closes a comment.
    format!("COPY {target}\nFROM STDIN")
}

impl Connection {
    /// Begins a COPY. `direction` is the only one that the caller can handle.
    pub(crate) fn start_copy(
        &mut self,
        sql: &str,
        direction: Option<CopyDirection>,
    ) -> Result<&CopyStart> {
        self.request_copy(&CopyRequest {
            sql,
            direction,
            chooses_format: false,
        })
    }

    /// Begins a COPY of rows of values to `target`, which is a table, with or without a list of columns.
    pub(crate) fn start_copy_rows(&mut self, target: &str) -> Result<&CopyStart> {
        self.request_copy(&CopyRequest {
            sql: &statement_for_rows(target),
            direction: Some(CopyDirection::In),
            chooses_format: true,
        })
    }

    fn request_copy(&mut self, request: &CopyRequest<'_>) -> Result<&CopyStart> {
        if self.dialect() == Dialect::Sqlite {
            return Err(no_copy("dqlite"));
        }
        // A rollback that is given as the text must not end a COPY that runs.
        self.leave_copy(&Text::none())?;
        self.report_steps(request.sql, 1);
        let start = self.start_reading(&Text::new(request.sql), |session, call| {
            session
                .copying()
                .ok_or_else(not_copying)?
                .start_copy(request, call)
        });
        let start = start.inspect_err(|error| self.report_steps_end(Err(error)))?;
        let copy = CopyState {
            start,
            buffer: Vec::new(),
            end: None,
        };
        Ok(&self.copy.insert(Box::new(copy)).start)
    }

    /// Returns the OID of the type of a column that a COPY FROM writes.
    pub(crate) fn copy_column_type(&self, index: usize) -> Option<u32> {
        self.copy
            .as_ref()?
            .start
            .encoder
            .as_ref()?
            .column_type(index)
    }

    #[inline]
    fn copy_state(&mut self) -> Result<&mut CopyState> {
        self.copy.as_deref_mut().ok_or_else(not_copying)
    }

    /// Writes data that is in the format of the COPY.
    pub(crate) fn write_copy(&mut self, data: &[u8]) -> Result<()> {
        let mut deadline = None;
        self.copy_state()?.input()?;
        // A writer without data learns too that its call has ended.
        self.send_buffered(CHUNK, &mut deadline)?;
        for part in data.chunks(CHUNK) {
            let (encoder, buffer) = self.copy_state()?.input()?;
            let accepted = encoder.formatted();
            buffer.extend_from_slice(part);
            accepted.map_err(|error| self.fail_copy(error))?;
            self.send_buffered(CHUNK, &mut deadline)?;
        }
        Ok(())
    }

    /// Writes rows of values.
    #[inline]
    pub(crate) fn write_copy_rows<'v>(
        &mut self,
        rows: impl IntoIterator<Item = &'v [ValueRef<'v>]>,
    ) -> Result<()> {
        let mut deadline = None;
        for row in rows {
            let (encoder, buffer) = self.copy_state()?.input()?;
            let encoded = encoder.row(row, buffer);
            encoded.map_err(|error| self.fail_copy(error))?;
            self.send_buffered(CHUNK, &mut deadline)?;
        }
        Ok(())
    }

    /// Sends what was written.
    pub(crate) fn flush_copy(&mut self) -> Result<()> {
        self.copy_state()?.input()?;
        self.send_buffered(1, &mut None)
    }

    /// Sends the buffer if it has `least` bytes. `deadline` is that of the whole call, and is set when it is first needed.
    #[inline]
    fn send_buffered(&mut self, least: usize, deadline: &mut Option<Deadline>) -> Result<()> {
        if self.copy_state()?.buffer.len() < least && !self.has_call_ended() {
            return Ok(());
        }
        let deadline = *deadline.get_or_insert_with(|| self.next_deadline());
        self.copy_step(deadline, |session, buffer, call| {
            let mut parts = buffer.chunks(2 * CHUNK);
            // Without data, this returns the error of a call that has ended.
            session.send_copy(parts.next().unwrap_or_default(), call)?;
            parts.try_for_each(|part| session.send_copy(part, call))?;
            buffer.clear();
            Ok(None)
        })
    }

    /// Reports whether the COPY was cancelled or is past its deadline, which a slow writer must learn before its buffer is full.
    #[inline]
    fn has_call_ended(&self) -> bool {
        self.cancel.get().is_some_and(CancelHandle::is_cancelled)
            || (self.deadline).is_some_and(|deadline| deadline.has_passed_at(deadline.now()))
    }

    /// Receives the next rows of a COPY TO, which are whole. Returns no bytes at its end.
    pub(crate) fn read_copy(&mut self) -> Result<&[u8]> {
        self.receive_copy(self.next_deadline())?;
        Ok(self.copy_data())
    }

    /// Returns what [`read_copy`](Connection::read_copy) has returned last.
    pub(crate) fn copy_data(&self) -> &[u8] {
        self.copy.as_ref().map_or(&[], |copy| &copy.buffer)
    }

    fn receive_copy(&mut self, deadline: Deadline) -> Result<()> {
        let copy = self.copy_state()?;
        if copy.start.encoder.is_some() {
            return Err(not_copying());
        }
        copy.buffer.clear();
        match &copy.end {
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) => Err(error.copy()),
            None => self.copy_step(deadline, |session, buffer, call| {
                session.receive_copy(buffer, call)
            }),
        }
    }

    /// Ends the data of a COPY FROM, or discards the rest of a COPY TO. Returns the number of rows.
    pub(crate) fn finish_copy(&mut self) -> Result<u64> {
        let deadline = self.next_deadline();
        loop {
            let copy = self.copy_state()?;
            match (&copy.end, &mut copy.start.encoder) {
                (Some(Ok(count)), _) => return Ok(*count),
                (Some(Err(error)), _) => return Err(error.copy()),
                (None, None) => self.receive_copy(deadline)?,
                (None, Some(encoder)) => {
                    encoder.end(&mut copy.buffer);
                    self.send_buffered(1, &mut Some(deadline))?;
                    self.copy_step(deadline, |session, _, call| {
                        session.finish_copy(call).map(Some)
                    })?;
                }
            }
        }
    }

    /// Makes a call of the running COPY, which returns the number of rows if it has ended that.
    #[inline(never)]
    fn copy_step(
        &mut self,
        deadline: Deadline,
        step: impl FnOnce(&mut dyn Copying, &mut Vec<u8>, &Call<'_>) -> Result<Option<u64>>,
    ) -> Result<()> {
        self.session.pool.check_process()?;
        let copy = self.copy.as_deref_mut().ok_or_else(not_copying)?;
        let (running, call) = self.cancel.enter_reading(deadline);
        let done = self.session.read(|session| {
            step(
                session.copying().ok_or_else(not_copying)?,
                &mut copy.buffer,
                &call,
            )
        });
        let done = done.map_err(|error| self.session.judge(&Text::none(), error));
        copy.end = match &done {
            Ok(count) => count.map(Ok),
            Err(error) => {
                copy.buffer.clear();
                Some(Err(error.copy()))
            }
        };
        if copy.end.is_some() {
            let writes = copy.start.encoder.is_some();
            self.cancel.set_reading(false);
            drop(running);
            self.report_copy(writes, done.as_ref().map(|count| count.unwrap_or_default()));
        }
        done.map(drop)
    }

    /// Reports a COPY that has ended with this number of rows.
    fn report_copy(&mut self, writes: bool, rows: Result<u64, &Error>) {
        if let (false, Ok(rows)) = (writes, rows) {
            self.session.report_returned(rows);
        }
        self.report_steps_end(rows.map(|rows| writes.then_some(rows)));
    }

    /// Aborts a COPY FROM that runs because of an error of the program, which is returned.
    #[cold]
    pub(crate) fn fail_copy(&mut self, error: Error) -> Error {
        if let Some(copy) = &mut self.copy
            && copy.input().is_ok()
        {
            copy.end = Some(Err(error.copy()));
            self.stop_copy();
            self.report_steps_end(Err(&error));
        }
        error
    }

    /// Aborts the COPY, if one runs, within a second. Nothing of a COPY FROM is applied.
    #[cold]
    pub(crate) fn abort_copy(&mut self) {
        if let Some(copy) = self.copy.take().filter(|copy| copy.end.is_none()) {
            self.stop_copy();
            let error = Error::new(ErrorKind::Cancelled, "the application aborted the COPY");
            // The query of a COPY TO may write.
            let error = match copy.start.encoder {
                Some(_) => error,
                None => error.with_outcome(Outcome::Unknown),
            };
            self.report_steps_end(Err(&error));
        }
    }

    fn stop_copy(&mut self) {
        if !self.session.pool.is_forked() {
            self.cancel.set_reading(false);
        }
        self.clean_up_until(self.deadline, |session, call, _| {
            session
                .copying()
                .map_or(Ok(()), |session| session.abort_copy(call))
        });
    }

    /// Makes way for a call that runs `sql`. While a COPY runs, that can only be a rollback.
    #[cold]
    pub(super) fn leave_copy(&mut self, sql: &Text<'_>) -> Result<()> {
        let runs = self.copy.as_ref().is_some_and(|copy| copy.end.is_none());
        if runs && !self.session.texts().facts(sql).is_rollback() {
            return Err(Error::new(
                ErrorKind::Misuse,
                "a COPY runs on the connection; finish or abort it first, or use another connection",
            ));
        }
        self.abort_copy();
        Ok(())
    }
}
