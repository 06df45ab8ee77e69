//! Finds out what the driver must know about a statement before it sends it, with a scanner instead of a parser.
//!
//! A call carries a [`Text`], whose [`Facts`] say what it is and does. A pool scans a text once, and keeps the result in its
//! [`Texts`]. The driver states the facts of its own texts.
//!
//! The scanner splits the text into tokens. It knows only as much of the grammar as each question needs:
//!
//! | file | question |
//! | --- | --- |
//! | `facts` | all that decides how a text is sent, and its outcome; `texts` keeps the answers |
//! | `token` | where does each token begin and end? |
//! | `split` | which statements does a text contain, and which `;` ends each? |
//! | `words` | which words does a statement have? |
//! | `shape` | one statement, or several? a query, or a write? what is PostgreSQL's command tag for it? |
//! | `parameter` | how many parameters are there, and what are their names? |
//! | `parameters/` | where does a value end up? which expressions does Picodata need with a cast? |
//! | `placeholder` | what is the same text with the server's own placeholders? |
//! | `transaction` | does it open or end a transaction? |
//! | `nesting` | is a transaction open after it? |
//! | `commits` | can PostgreSQL commit a part of it before its end? |
//! | `spans` | which transactions does a batch commit? |
//! | `copy` | which table does a COPY read or write, and in which format? |
//! | `session` | does it change the session permanently? |
//! | `settings` | which settings does it make, and can it make them again? |
//! | `passing` | is it of use only beside another statement on the same connection? |
//! | `functions` | does it name a function that may write, lock or change the session? |
//! | `sqlite` | does it resolve conflicts by FAIL? which pragma does it run? may its rows be wide? |
//! | `row_insert` | does it insert one row? which text inserts many in the same way? |
//! | `comments` | which text does Picodata get in place of one with comments? |
//! | `marks` | which text has numbers for Picodata's own `?`? |
//! | `tables` | which table does it write, and does it name others? |
//! | `stored_columns` | into which columns does it store values? |
//! | `table_query` | can its rows be read page by page? |
//! | `block_write` | does a write do the same in a block of Picodata, and how are its rows counted there? |
//! | `work` | does it need a receipt, and can it run in the transaction that has one? |
//! | `redact`, `conceal` | what can be shown of it without its values? |
//! | `sharing` | does a write do the same in a transaction that it shares with others? |
//!
//! Every question is pure, takes time linear in the length of the text, and never panics. Offsets are in
//! bytes. Malformed text is split in the same way as its server splits it, so that the server is the one to
//! reject it. A NUL is a token like any other illegal byte. SQLite stops reading there, so a caller must
//! refuse such a text first.

mod block_read;
mod block_write;
mod comments;
mod commits;
mod conceal;
mod copy;
mod dialect;
mod facts;
mod functions;
mod marks;
mod nesting;
mod parameter;
mod parameters;
mod passing;
mod placeholder;
mod redact;
mod row_insert;
mod session;
mod settings;
mod shape;
mod sharing;
mod spans;
mod split;
mod sqlite;
pub(crate) mod statement_cache;
mod stored_columns;
mod table_query;
mod tables;
mod texts;
mod token;
mod transaction;
mod words;
mod work;

#[cfg(any(test, fuzzing))]
#[cfg_attr(
    not(test),
    allow(
        dead_code,
        unused_imports,
        reason = "the fuzz target takes the comparison alone"
    )
)]
pub(crate) mod against_sqlite;

pub(crate) use crate::sql::block_read::BlockRead;
pub(crate) use crate::sql::block_write::BlockWrite;
pub(crate) use crate::sql::comments::without_comments;
pub(crate) use crate::sql::commits::Commits;
pub(crate) use crate::sql::conceal::without_values;
pub use crate::sql::copy::CopyDirection;
pub(crate) use crate::sql::copy::{CopyStatement, copy_statement};
pub(crate) use crate::sql::dialect::Dialect;
pub(crate) use crate::sql::facts::{Facts, Writes};
pub(crate) use crate::sql::marks::{Insertions, with_numbered_marks};
pub(crate) use crate::sql::nesting::{is_ordinary, leaves_open};
pub(crate) use crate::sql::parameter::{ParameterList, check_numbers, parameters};
pub(crate) use crate::sql::parameters::choices::{Choice, choices};
pub(crate) use crate::sql::parameters::constants::{
    Constant, Source, sought_constants, stored_constants, with_parameters,
};
pub(crate) use crate::sql::parameters::copied::Copied;
pub(crate) use crate::sql::parameters::doubles::{bare_doubles, with_casts, with_fewer_casts};
pub(crate) use crate::sql::parameters::flow::{
    Flow, Usage, flows, picodata_flows, relations, updated_table,
};
pub(crate) use crate::sql::parameters::literals::literals_as_parameters;
pub(crate) use crate::sql::parameters::path::{Fate, Function, Path, Slot, Target, Wrapping};
pub(crate) use crate::sql::parameters::terms::Comparison;
pub(crate) use crate::sql::passing::{Defaults, Passing, unset_counter, unused_effect};
pub(crate) use crate::sql::placeholder::{
    Placeholders, Rewritten, has_numbered, may_have_numbered, original_position, placeholders,
    pyformat_placeholders, rewrite,
};
pub(crate) use crate::sql::redact::{command_and_table, redacted};
pub(crate) use crate::sql::row_insert::{RowInsert, inserts_one_row};
pub(crate) use crate::sql::session::{SessionEffect, only_sets_up_session};
pub(crate) use crate::sql::settings::{Changes, Setting, is_on};
pub(crate) use crate::sql::shape::{Keyword, Statements, command, is_ddl, shape};
pub(crate) use crate::sql::sharing::{History, Tables};
pub(crate) use crate::sql::spans::Span;
pub(crate) use crate::sql::split::{first_statement, statements};
pub(crate) use crate::sql::sqlite::{
    Attached, Pragma, attached, calls_optimize, dropped_table, has_conflict_clause, pragma, quoted,
    selects_from_target, vacuums_into, with_texts,
};
pub(crate) use crate::sql::stored_columns::query_of_stored;
pub(crate) use crate::sql::table_query::TableQuery;
pub(crate) use crate::sql::tables::{
    has_insert, is_call, may_name_several_tables, may_name_table, procedure_body, written_table,
};
pub(crate) use crate::sql::texts::{LONG_TEXT, Scanned, Text, Texts};
#[cfg(test)]
pub(crate) use crate::sql::token::SCANNED;
pub use crate::sql::transaction::TransactionMode;
pub(crate) use crate::sql::transaction::{Effect, may_end_transaction};
pub(crate) use crate::sql::words::{index_condition, names, names_present, sets_by_its_words};
pub(crate) use crate::sql::work::Work;
