//! Runs `COPY … FROM stdin` with the data that follows it, as in the files of pg_dump, and `COPY … TO stdout`.

use std::io::{self, BufRead, Write};

use quorate::Outcome;

use super::fault::Fault;
use super::output::text::rows;
use super::shell::Shell;
use super::text_reader::{TextReader, has_mark};

/// Returns the next part of the data of a COPY, or `None` at its end.
pub(super) type Data<'d> = &'d mut dyn FnMut() -> Result<Option<Vec<u8>>, Fault>;

/// Runs a `COPY … FROM stdin`.
pub(super) fn read(shell: &mut Shell, sql: &str, data: Data<'_>) -> Result<(), Fault> {
    let (connection, interrupt) = shell.connection()?;
    let count = interrupt.during(connection.cancel_handle(), || {
        let mut copy = connection.copy_in(sql)?;
        while let Some(part) = data()? {
            if copy.write_all(&part).is_err() {
                // Finishing returns the error.
                break;
            }
        }
        Ok::<_, Fault>(copy.finish()?)
    })?;
    Ok(shell.output.done(&format!("ok, {}", rows(count)))?)
}

/// Runs a `COPY … TO stdout`, and writes its data as it is.
pub(super) fn print(shell: &mut Shell, sql: &str) -> Result<(), Fault> {
    let (connection, interrupt, output) = shell.connection_and_output()?;
    interrupt.during(connection.cancel_handle(), || {
        let mut copy = connection.copy_out(sql)?;
        output.stream(|out| {
            while let Some(block) = copy.next_block()? {
                if interrupt.was_pressed() {
                    return Err(Fault::Cancelled(Outcome::Unknown));
                }
                out.write_all(block)?;
            }
            Ok(())
        })
    })
}

/// Returns the data in standard input, which may be in any format of COPY. After a byte-order mark it is a text.
pub(super) fn standard_input() -> impl FnMut() -> Result<Option<Vec<u8>>, Fault> {
    let (mut is_first, mut text) = (true, None);
    let mut next = move || {
        if text.is_none() {
            let mut stdin = io::stdin().lock();
            let part = stdin.fill_buf()?.to_vec();
            if !(std::mem::take(&mut is_first) && has_mark(&part)) {
                stdin.consume(part.len());
                return Ok(Some(part).filter(|part| !part.is_empty()));
            }
        }
        let text = text.get_or_insert_with(|| TextReader::new(io::stdin()));
        text.next().map(|part| part.map(String::into_bytes))
    };
    move || next().map_err(|error| Fault::Command(format!("cannot read standard input: {error}")))
}
