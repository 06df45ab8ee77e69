//! dqlite's own protocol coerces a value to the declared type of its column, and the engine's sends it as it is stored. Programs that
//! were written against release 0.3 or earlier rely on the former.

use crate::value::ValueRef;
use crate::value::row::{Cell, Columns, Row};

impl Columns {
    /// Returns what dqlite's own protocol has in place of a value, if that is another one (`value_type` in its `query.c`).
    pub(crate) fn coerced(&self, column: usize, cell: Cell) -> Option<Cell> {
        let declared = self.declared_type(column)?;
        let is = |name| declared.eq_ignore_ascii_case(name);
        match cell {
            Cell::Null => is("BOOLEAN").then_some(Cell::Bool(false)),
            Cell::Int(number) => is("BOOLEAN").then_some(Cell::Bool(number != 0)),
            Cell::Text(span) if span.len == 0 => {
                (is("DATE") || is("DATETIME") || is("TIMESTAMP")).then_some(Cell::Null)
            }
            _ => None,
        }
    }
}

impl Row<'_> {
    /// Like [`Columns::coerced`].
    pub(crate) fn coerced(&self, column: usize) -> Option<ValueRef<'static>> {
        Some(match self.columns().coerced(column, self.cell(column)?)? {
            Cell::Bool(truth) => ValueRef::Bool(truth),
            _ => ValueRef::Null,
        })
    }
}
