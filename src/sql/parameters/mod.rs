//! Where the value of each parameter ends up. All that depends on the place of a parameter asks [`flow::flows`].

pub(super) mod choices;
pub(super) mod constants;
pub(super) mod copied;
pub(super) mod doubles;
pub(super) mod flow;
mod follow;
pub(super) mod literals;
pub(super) mod path;
pub(super) mod terms;
#[cfg(test)]
mod tests;
mod unnamed;
mod uses;
