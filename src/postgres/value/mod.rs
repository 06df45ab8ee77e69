//! Converts values to and from PostgreSQL's forms.

pub(crate) mod array;
pub(crate) mod check;
pub(crate) mod copy;
pub(crate) mod decode;
pub(crate) mod encode;
pub(crate) mod numeric;
pub(crate) mod text;
mod time_text;
