//! The leader's question about another member's `--members-file`. The question and its answer travel like a
//! [read](super::read).

use std::collections::BTreeSet;

use bytes::Bytes;

use super::encoded;

/// No read begins with this byte, so a release that does not know the question declines it.
pub const QUESTION: Bytes = Bytes::from_static(&[22]);

/// The answer for a file with these names and peer URLs. The leader only compares it with its own.
pub fn encode_answer<'a>(members: impl Iterator<Item = (&'a String, &'a String)>) -> Bytes {
    encoded(&members.collect::<BTreeSet<_>>()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let [a, b, url] = ["a", "b", "u"].map(String::from);
        assert_eq!(encode_answer([(&b, &url), (&a, &url)].into_iter())[..], *b"\x02\x01a\x01u\x01b\x01u");
        assert!(crate::store::codec::read::decode(&QUESTION).is_err(), "earlier releases decline it");
    }
}
