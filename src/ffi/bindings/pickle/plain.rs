//! Writes a result of plain values in version 4 of Python's marshal, which can name no class and call nothing.
//!
//! For one row, `marshal.loads` takes a quarter of the instructions of an unpickler that restricts its classes.

use crate::ffi::bindings::pickle::answer::{END_SIZE, Output};
use crate::ffi::view::is_ascii;
use crate::pool::driver::ExecResult;
use crate::value::row::{Cell, Columns, Row};

/// A result that is being written.
pub(super) struct Plain<'b> {
    out: Output<'b>,
    rows: u32,
    /// The position of their number.
    count_at: usize,
}

impl<'b> Plain<'b> {
    /// Writes the part before the rows.
    pub(super) fn begin(buffer: &'b mut [u8], columns: &Columns) -> Self {
        let mut out = Output { buffer, end: 0 };
        out.put([b')', 6, b's']);
        out.columns(columns);
        out.put([b'[', 0, 0, 0, 0]);
        Plain {
            count_at: out.end - 4,
            out,
            rows: 0,
        }
    }

    pub(super) fn rows(&self) -> usize {
        self.rows as usize
    }

    /// Reports whether the buffer holds all that was written, and the part after the rows.
    pub(super) fn fits(&self) -> bool {
        self.out.end + END_SIZE <= self.out.buffer.len().min(i32::MAX as usize)
    }

    /// Writes a row. Returns false if it does not fit, or has another value. The result is then of no use.
    pub(super) fn row(&mut self, row: &Row<'_>) -> bool {
        match u8::try_from(row.len()) {
            Ok(width) => self.out.put([b')', width]),
            Err(_) => self.counted(b'(', row.len() as i32),
        }
        for column in 0..row.len() {
            match row.cell(column) {
                Some(Cell::Null) => self.out.put(*b"N"),
                Some(Cell::Bool(truth)) => self.truth(truth),
                Some(Cell::Int(integer)) => self.integer(integer),
                Some(Cell::Float(real)) => {
                    self.out.put(*b"g");
                    self.out.put(real.to_le_bytes());
                }
                Some(Cell::Blob(span)) => self.sized(b's', row.span(span)),
                Some(Cell::Text(span)) => match row.span(span) {
                    text if text.len() > self.out.buffer.len() => return false,
                    text if is_ascii(text) => self.sized(b'a', text),
                    text if std::str::from_utf8(text).is_ok() => self.sized(b'u', text),
                    _ => return false,
                },
                _ => return false,
            }
        }
        self.rows += 1;
        self.fits()
    }

    /// Writes the part after the rows.
    pub(super) fn end(mut self, done: bool, is_local: bool, result: ExecResult) {
        self.out.set_length(self.count_at, self.rows);
        self.truth(done);
        self.truth(done && is_local);
        self.integer(i64::try_from(result.rows_affected).unwrap_or(i64::MAX));
        self.integer(result.last_insert_id);
    }

    fn truth(&mut self, truth: bool) {
        self.out.put([if truth { b'T' } else { b'F' }]);
    }

    #[inline(always)]
    fn counted(&mut self, code: u8, count: i32) {
        let [a, b, c, d] = count.to_le_bytes();
        self.out.put([code, a, b, c, d]);
    }

    /// Bytes whose length has more than 31 bits do not fit.
    #[inline(always)]
    fn sized(&mut self, code: u8, bytes: &[u8]) {
        self.counted(code, bytes.len() as i32);
        self.out.bytes(bytes);
    }

    #[inline(always)]
    fn integer(&mut self, integer: i64) {
        if let Ok(small) = i32::try_from(integer) {
            return self.counted(b'i', small);
        }
        // Digits of 15 bits, lowest first. Their number has the sign.
        let magnitude = integer.unsigned_abs();
        let digits = magnitude.ilog2() / 15 + 1;
        self.counted(b'l', digits as i32 * integer.signum() as i32);
        for place in 0..digits {
            let digit = (magnitude >> (15 * place)) as u16 & 0x7fff;
            self.out.put(digit.to_le_bytes());
        }
    }
}
