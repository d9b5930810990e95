//! What a listener needs to know of a ClientHello before rustls gets it.

use rustls::NamedGroup;

/// Length of the head of a record, whose last two bytes are the length of the rest.
pub const RECORD_HEAD_BYTES: usize = 5;
const CLIENT_HELLO: u8 = 1;
const SUPPORTED_GROUPS: [u8; 2] = [0, 10];
const KEY_SHARE: [u8; 2] = [0, 51];

/// Position and data of an extension, if `messages` begin with a ClientHello that has it.
pub fn extension(messages: &[u8], kind: [u8; 2]) -> Option<(usize, &[u8])> {
    let length = |at: usize, bytes: usize| {
        Some(messages.get(at..at + bytes)?.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)))
    };
    let end = 4 + length(1, 3).filter(|_| messages[0] == CLIENT_HELLO)?;
    // Behind the version and the random bytes come the session, the cipher suites and the compression methods.
    let mut at = 4 + 2 + 32;
    for bytes in [1, 2, 1] {
        at += bytes + length(at, bytes)?;
    }
    at += 2;
    while at < end {
        let next = at + 4 + length(at + 2, 2)?;
        if messages[at..at + 2] == kind {
            return Some((at, messages.get(at + 4..next)?));
        }
        at = next;
    }
    None
}

/// The groups for the key exchange in the ClientHello that `record` begins with: first those for which it has a key.
pub fn groups(record: &[u8]) -> Vec<NamedGroup> {
    let list = |kind| extension(record.get(RECORD_HEAD_BYTES..)?, kind)?.1.get(2..);
    let (mut shares, mut groups) = (list(KEY_SHARE).unwrap_or_default(), Vec::new());
    while let [high, low, length_high, length_low, ref rest @ ..] = *shares {
        groups.push([high, low]);
        shares = rest.get(usize::from(u16::from_be_bytes([length_high, length_low]))..).unwrap_or_default();
    }
    groups.extend(list(SUPPORTED_GROUPS).unwrap_or_default().as_chunks::<2>().0);
    groups.into_iter().map(|group| u16::from_be_bytes(group).into()).collect()
}
