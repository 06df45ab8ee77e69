//! Compares distinguished names as OpenSSL does (RFC 5280, section 7.1): without regard to the type of a string, the case of its
//! ASCII letters, and the length of its white space.

use x509_parser::asn1_rs::Tag;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The identifier of an attribute, the tag of its value unless that is a string, and the value.
type Attribute = (Vec<u8>, Option<u32>, Vec<u8>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Name(Vec<Vec<Attribute>>);

impl Name {
    pub(super) fn of(name: &X509Name<'_>) -> Self {
        let parts = name.iter_rdn().map(|part| {
            let mut attributes: Vec<_> = part.iter().map(attribute).collect();
            attributes.sort();
            attributes
        });
        Name(parts.collect())
    }

    /// Reports whether it begins with the parts of `base`.
    pub(super) fn is_within(&self, base: &Name) -> bool {
        self.0.starts_with(&base.0)
    }

    /// Reports whether it has a value that is not compared as a string, and might equal one that is.
    pub(super) fn has_other_type(&self) -> bool {
        self.0.iter().flatten().any(|(_, tag, _)| tag.is_some())
    }
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Attribute {
    let (kind, value) = (
        attribute.attr_type().as_bytes().to_vec(),
        attribute.attr_value(),
    );
    match text_of(attribute) {
        Some(text) => {
            let words: Vec<_> = text.split_ascii_whitespace().collect();
            (
                kind,
                None,
                words.join(" ").to_ascii_lowercase().into_bytes(),
            )
        }
        None => (kind, Some(value.tag().0), value.data.to_vec()),
    }
}

fn text_of(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = attribute.attr_value();
    // The bytes of each character. OpenSSL reads a T61String as Latin-1.
    let width = match value.tag() {
        Tag::T61String | Tag::VisibleString => 1,
        Tag::BmpString => 2,
        Tag::UniversalString => 4,
        _ => return attribute.as_str().ok().map(str::to_owned),
    };
    let character = |bytes: &[u8]| {
        let number = (bytes.iter()).fold(0, |number, byte| (number << 8) | u32::from(*byte));
        char::from_u32(number).filter(|_| bytes.len() == width)
    };
    value.data.chunks(width).map(character).collect()
}

#[cfg(test)]
mod tests {
    use x509_parser::asn1_rs::FromDer;

    use super::*;

    fn common_name(tag: u8, value: &[u8]) -> Name {
        let wrap = |tag: u8, content: &[u8]| [&[tag, content.len() as u8], content].concat();
        let attribute = [&[6, 3, 85, 4, 3][..], &wrap(tag, value)].concat();
        let der = wrap(0x30, &wrap(0x31, &wrap(0x30, &attribute)));
        Name::of(&X509Name::from_der(&der).unwrap().1)
    }

    #[test]
    fn the_type_of_a_string_makes_no_difference() {
        let name = common_name(12, "Aé".as_bytes());
        for (tag, value) in [
            (20, &b" a\xe9"[..]),
            (30, b"\0a\0\xe9"),
            (28, b"\0\0\0A\0\0\0\xe9"),
        ] {
            assert_eq!(common_name(tag, value), name, "{tag}");
        }
        for (tag, value) in [
            (12, "AÉ".as_bytes()),
            (30, b"\0a\xe9"),
            (4, "Aé".as_bytes()),
        ] {
            assert_ne!(common_name(tag, value), name, "{tag}");
        }
    }
}
