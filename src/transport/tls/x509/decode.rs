//! Strict use of `x509-parser`. By itself it ends some lists at the first malformed element without an error, which
//! would hide a name or a constraint.

use x509_parser::asn1_rs::{Any, Class, FromDer, Oid, Tag};

/// An object identifier as its encoded arcs.
pub type Identifier = Vec<u8>;

/// The value that takes up all of `der`.
pub fn whole<'a, T: FromDer<'a, E>, E>(der: &'a [u8]) -> Option<T> {
    T::from_der(der).ok().and_then(|(rest, value)| rest.is_empty().then_some(value))
}

/// All elements of `parent`, whatever its tag.
pub fn children<'a>(parent: &Any<'a>) -> Option<Vec<Any<'a>>> {
    let (mut rest, mut all) = (parent.data, Vec::new());
    while !rest.is_empty() {
        let (after, element) = Any::from_der(rest).ok()?;
        all.push(element);
        rest = after;
    }
    parent.header.is_constructed().then_some(all)
}

/// All elements of a sequence.
pub fn sequence<'a>(element: &Any<'a>) -> Option<Vec<Any<'a>>> {
    children(element).filter(|_| element.class() == Class::Universal && element.tag() == Tag::Sequence)
}

/// The element as an object identifier.
pub fn identifier(element: &Any<'_>) -> Option<Identifier> {
    element
        .as_oid()
        .ok()
        .filter(|oid| element.tag() == Tag::Oid && is_canonical(oid))
        .map(|oid| oid.as_bytes().to_vec())
}

/// Whether the arcs are complete and not padded. Only such identifiers can be compared by their bytes.
pub fn is_canonical(oid: &Oid<'_>) -> bool {
    let bytes = oid.as_bytes();
    bytes.last().is_some_and(|last| *last < 0x80)
        && bytes.split_inclusive(|byte| *byte < 0x80).all(|arc| arc[0] != 0x80)
}
