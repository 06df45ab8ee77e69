//! What the name of a type says about it. serde tells a serializer nothing else of the type of a field.

use std::any::type_name;
use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

/// The name of a type without the references and pointers around it. The brackets that close those may follow.
#[derive(Clone, Copy)]
pub(super) struct Shape(&'static str);

/// Returns the name of a type without its parameters.
fn family(name: &str) -> &str {
    name.split(['<', '>', ',', ']']).next().unwrap_or(name)
}

impl Shape {
    pub(super) fn of<T: ?Sized>() -> Self {
        Shape(type_name::<T>()).peeled()
    }

    fn peeled(self) -> Self {
        let name = self.0.trim_start_matches('&');
        let shape = Shape(name.strip_prefix("mut ").unwrap_or(name));
        let is_pointer = shape.is::<Box<()>>()
            || shape.is::<Rc<()>>()
            || shape.is::<Arc<()>>()
            || shape.is::<Cow<'_, ()>>();
        if is_pointer { shape.inner() } else { shape }
    }

    /// Returns the first type parameter, or the element of a slice.
    pub(super) fn inner(self) -> Self {
        let inner = self.0.split_once(['<', '[']).unwrap_or_default().1;
        Shape(inner.strip_prefix("'_, ").unwrap_or(inner)).peeled()
    }

    /// Reports whether this is `T`, with any type parameters.
    pub(super) fn is<T: ?Sized>(self) -> bool {
        let rest = self.0.strip_prefix(family(type_name::<T>()));
        rest.is_some_and(|rest| family(rest).is_empty())
    }

    pub(super) fn is_string(self) -> bool {
        self.is::<str>() || self.is::<String>()
    }

    pub(super) fn is_byte_array(self) -> bool {
        self.0.starts_with("[u8;")
    }

    /// Returns the element of a vector or a slice, without an `Option` around it.
    pub(super) fn element(self) -> Option<Self> {
        let is_slice = self.0.starts_with('[') && !self.0.contains(';');
        let element = (is_slice || self.is::<Vec<()>>()).then(|| self.inner())?;
        Some(match element.is::<Option<()>>() {
            true => element.inner(),
            false => element,
        })
    }

    /// Reports whether the type is sure to serialize as what it is.
    pub(super) fn is_plain(self) -> bool {
        self.0.starts_with(['(', '['])
            || !self.0.starts_with('<') && !family(self.0).contains("::")
            || self.is::<String>()
            || self.is::<Option<()>>()
            || self.is::<serde_json::Number>()
    }

    /// Reports whether this is the wrapper that serde derives for `with` and `serialize_with`.
    pub(super) fn is_formatted(self) -> bool {
        !self.is_plain() && self.0.contains("::serialize::__SerializeWith")
    }

    /// Reports whether this is `rust_decimal::Decimal`, also without our feature for it.
    pub(super) fn is_decimal(self) -> bool {
        self.0.starts_with("rust_decimal::") && family(self.0).ends_with("::Decimal")
    }

    /// Reports whether this is a type by which chrono's own `Serialize` displays a value.
    pub(super) fn is_chronos_format(self) -> bool {
        self.0.starts_with("chrono::") && self.0.contains("::serialize::")
    }

    pub(super) fn mentions<T>(self) -> bool {
        self.0.contains(type_name::<T>())
    }

    /// Reports whether `T` is this type itself, and no pointer to it.
    pub(super) fn is_all_of<T: ?Sized>(self) -> bool {
        self.0.len() == type_name::<T>().len()
    }
}
