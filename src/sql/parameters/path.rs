//! The way of a value through a statement.

use std::ops::Range;

use crate::sql::parameters::terms::{Comparison, Operators};

/// What is done with a value in the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Fate {
    Stored,
    Compared(Comparison),
    /// It is an element of the list of an IN.
    Listed,
    /// IS NULL.
    Tested,
    Returned,
    /// It is a column of a subquery in FROM or WITH.
    Selected,
    /// It is cast, or goes to another function or operator.
    #[default]
    Other,
}

/// A function on the way whose result depends on whether the value is a number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Function {
    /// `min`, `max`, `abs`, or another `nullif`: the bytes of the arguments.
    Numeric(Vec<Range<usize>>),
    /// `max(x, ?)` or, with false, `min(x, ?)`: the bytes of the call and of `x`, which may be a text. It follows `Numeric`.
    Extreme(Range<usize>, Range<usize>, bool),
    /// `nullif(x, ?)`: the bytes of the call.
    NullIf(Range<usize>),
    /// `nullif(?, x)`: the bytes of the call, and of `x` if that is a column.
    Unless(Range<usize>, Option<Range<usize>>),
}

/// The text that parameters can replace, so that the server derives the type that is expected there.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Slot {
    pub(crate) bytes: Range<usize>,
    /// The number of values that it stands for, and which of them is meant.
    pub(crate) width: usize,
    pub(crate) column: usize,
    /// Whether they need parentheses.
    pub(crate) is_row: bool,
}

/// A column of a table.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Target {
    Named(String),
    /// The column at this position, counted from 0.
    At(usize),
}

/// The most that stands between a value and its fate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) enum Wrapping {
    #[default]
    None,
    /// Also those of a row.
    Parentheses,
    /// A query, whose columns have types of their own.
    Query,
    Expression,
}

/// An operand of a comparison or, if rows are compared, its element.
#[derive(Debug, Clone)]
pub(crate) struct Side {
    pub(crate) bytes: Range<usize>,
    /// Whether the value is compared with it, and it may be a text that can be computed again.
    pub(crate) is_opposite_text: bool,
}

/// A column in lower case, after its table or alias if that is known.
pub(crate) type ColumnName = (Option<String>, Target);

/// The way of a value to its fate.
#[derive(Debug, Clone, Default)]
pub(crate) struct Path {
    pub(crate) fate: Fate,
    /// The bytes of the largest expression that may have just this value.
    pub(crate) operand: Range<usize>,
    pub(crate) slot: Slot,
    pub(crate) arithmetic: Operators,
    /// Whether that arithmetic may take the difference of two times.
    pub(crate) may_be_span: bool,
    /// Those that come before any arithmetic.
    pub(crate) functions: Vec<Function>,
    /// Its position in a row, and the width of that.
    pub(crate) row: Option<(usize, usize)>,
    /// The columns that it is compared with or written to.
    pub(crate) columns: Vec<ColumnName>,
    /// Whether it is compared with an expression that is never a text.
    pub(crate) faces_number: bool,
    /// Whether it is compared with a bare column, which has an affinity.
    pub(crate) faces_column: bool,
    /// Whether it passes through a SELECT.
    pub(crate) is_selected: bool,
    pub(crate) wrapping: Wrapping,
    /// Whether it, or what is computed from it, is a dividend or a divisor.
    pub(crate) is_in_division: bool,
    /// The bytes of the outermost term with such a division, if that can be computed again.
    pub(crate) quotient: Option<Range<usize>>,
    /// If it follows an IN: the bytes in the parentheses, and the number of their elements.
    pub(crate) list: Option<(Range<usize>, usize)>,
    /// Whether it comes before what it is compared with.
    pub(crate) is_subject: bool,
    /// The operands of its operator or BETWEEN, in order. Empty unless they are certain.
    pub(crate) sides: Vec<Side>,
    /// The token of the operator or the keyword that leads to its fate.
    pub(super) joint: Option<usize>,
}

impl Slot {
    pub(crate) fn of(bytes: Range<usize>, row: Option<(usize, usize)>) -> Slot {
        let (column, width) = row.unwrap_or((0, 1));
        Slot {
            bytes,
            width,
            column,
            is_row: width > 1,
        }
    }
}
