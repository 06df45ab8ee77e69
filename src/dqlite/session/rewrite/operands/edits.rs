//! Changes to a text that leave each parameter its number and its name, and each result column its name.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::sql::Flow;

/// The order of the wrappers around the same bytes, from the inside.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Layer {
    /// It completes a call or a comparison.
    Completion,
    Value,
    /// It gives the operand an affinity, which another wrapper would hide.
    Cast,
    Row,
    Alias,
}

pub(crate) struct Edits<'a> {
    sql: &'a str,
    flows: &'a [Flow],
    /// Bytes and what replaces them, by the start of their placeholder.
    replaced: BTreeMap<usize, (Range<usize>, String)>,
    /// The length of the bytes, the layer, their start, and what comes before and after them.
    wrappers: BTreeSet<(usize, Layer, usize, String, String)>,
}

impl<'a> Edits<'a> {
    pub(crate) fn new(sql: &'a str, flows: &'a [Flow]) -> Self {
        Edits {
            sql,
            flows,
            replaced: BTreeMap::new(),
            wrappers: BTreeSet::new(),
        }
    }

    pub(super) fn part(&self, bytes: &Range<usize>) -> &'a str {
        self.sql.get(bytes.clone()).unwrap_or_default()
    }

    /// Returns a placeholder that can stand for that of `flow`, and be repeated after it.
    pub(crate) fn name(&self, flow: &Flow) -> String {
        match self.part(&flow.place) {
            "?" => format!("?{}", flow.index + 1),
            name => name.to_owned(),
        }
    }

    pub(super) fn within(&self, bytes: Range<usize>) -> &'a [Flow] {
        let before = |byte| self.flows.partition_point(|one| one.place.start < byte);
        (self.flows.get(before(bytes.start)..before(bytes.end))).unwrap_or_default()
    }

    /// Returns a part of the unchanged text, which can be repeated after it.
    pub(super) fn copy(&self, bytes: &Range<usize>) -> String {
        self.copy_with(bytes, |flow| self.name(flow))
    }

    pub(super) fn copy_with(&self, bytes: &Range<usize>, name: impl Fn(&Flow) -> String) -> String {
        let (mut text, mut start) = (String::new(), bytes.start);
        for flow in self.within(bytes.clone()) {
            text.extend([self.part(&(start..flow.place.start)), &name(flow), " "]);
            start = flow.place.end;
        }
        text + self.part(&(start..bytes.end))
    }

    /// Replaces a placeholder, unless that is done already.
    pub(crate) fn replace(&mut self, flow: &Flow, text: String) {
        self.replace_bytes(flow.place.clone(), text);
    }

    pub(super) fn replace_bytes(&mut self, bytes: Range<usize>, text: String) {
        self.replaced.entry(bytes.start).or_insert((bytes, text));
    }

    /// Turns `x = ?` into `x IN (list)`.
    pub(super) fn replace_by_list(&mut self, flow: &Flow, list: String) {
        if let Some(equality) = &flow.equality {
            let not = if equality.is_negated { "NOT " } else { "" };
            let text = format!("{} {not}IN ({list})", self.part(&equality.column));
            self.replaced
                .insert(flow.place.start, (equality.whole.clone(), text));
        }
    }

    pub(crate) fn wrap(
        &mut self,
        bytes: &Range<usize>,
        layer: Layer,
        open: impl Into<String>,
        close: impl Into<String>,
    ) {
        self.wrappers
            .insert((bytes.len(), layer, bytes.start, open.into(), close.into()));
    }

    fn name_changed_columns(&mut self) {
        let mut columns = Vec::from_iter(self.flows.iter().filter_map(|one| one.unnamed.as_ref()));
        if columns.is_empty() {
            return;
        }
        columns.dedup_by_key(|one| one.next);
        let wrapped = self.wrappers.iter().map(|(_, _, start, ..)| start);
        let changed: BTreeSet<usize> = wrapped.chain(self.replaced.keys()).copied().collect();
        for one in columns {
            if changed.range(one.bytes.clone()).next().is_some() {
                let name = self.part(&(one.bytes.start..one.next)).trim_ascii_end();
                let alias = format!("AS \"{}\"", name.replace('"', "\"\""));
                self.wrap(&one.bytes, Layer::Alias, "", alias);
            }
        }
    }

    /// Returns the changed text, if there is any change.
    pub(crate) fn apply(mut self) -> Option<String> {
        self.name_changed_columns();
        // Of those that end together, the inner one closes first; of those that begin together, the outer one opens first.
        let closes = (self.wrappers.iter())
            .map(|(len, _, start, _, close)| (start + len..start + len, close));
        let opens =
            (self.wrappers.iter().rev()).map(|(_, _, start, open, _)| (*start..*start, open));
        let replaced = (self.replaced.values()).map(|(bytes, text)| (bytes.clone(), text));
        let mut all: Vec<_> = closes.chain(opens).chain(replaced).collect();
        all.sort_by_key(|(bytes, _)| (bytes.start, bytes.end));
        let (mut out, mut copied) = (String::new(), 0);
        for (bytes, text) in all {
            out.extend([self.part(&(copied..bytes.start)), " ", text, " "]);
            copied = copied.max(bytes.end);
        }
        (!out.is_empty()).then(|| out + self.part(&(copied..self.sql.len())))
    }
}
