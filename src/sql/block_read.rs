//! A query of one table, in the parts that a block of Picodata needs.

use crate::sql::marks::opened;
use crate::sql::table_query::Clauses;
use crate::sql::tables::may_name_several_tables;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BlockRead {
    pub(crate) query: String,
    /// Empty, or the whole clause, which has to follow the block.
    pub(crate) options: String,
}

impl BlockRead {
    /// Returns `None` if the query may name a second table.
    pub(crate) fn of(sql: &str) -> Option<BlockRead> {
        let clauses = Clauses::of(sql).filter(|_| !may_name_several_tables(sql))?;
        let (end, options) = clauses.options();
        Some(BlockRead {
            query: clauses.text(0, end)?.to_owned(),
            options: options.to_owned(),
        })
    }

    /// Reports whether a block has RETURN QUERY.
    pub(crate) fn returns_rows(block: &str) -> bool {
        let (open, tokens) = opened(block);
        tokens.iter().any(|token| token.is_word(&open, "return"))
    }
}
