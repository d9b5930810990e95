//! The rewriter of HTTP/2's frames: h2 gets the same requests, however they are compressed, framed and split.

use etched::api::AuthorityRewriter;
use loona_hpack::{Decoder, Encoder};

use super::Input;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const REFUSED: &[u8] = b"#initially=[a:1;b:2]";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

type Fields = Vec<(Vec<u8>, Vec<u8>)>;

/// What h2 makes of frames.
#[derive(Debug, PartialEq, Eq)]
enum Item {
    Headers { stream: u8, ends_stream: bool, fields: Fields },
    Other(Vec<u8>),
}

/// The first byte gives the length of each read. The rest are choices of a client, and then any bytes of one.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let read_bytes = 1 + usize::from(input.byte());
    let (sent, kept, mut items) = client(&mut input);
    let output = rewritten(&sent, read_bytes).expect("the frames are valid");
    let is_refused = |(name, value): &(Vec<u8>, Vec<u8>)| name == b":authority" && value == REFUSED;
    let mut blocks = items.iter_mut().filter_map(|item| match item {
        Item::Headers { fields, .. } => Some(fields),
        Item::Other(_) => None,
    });
    if let Some(first) = blocks.next().filter(|fields| fields.iter().any(is_refused)) {
        let fields = std::iter::once(first).chain(blocks).flatten();
        fields.filter(|field| is_refused(field)).for_each(|field| field.1 = b"unknown.invalid".to_vec());
        assert_eq!(server(&output), items);
    } else {
        assert_eq!(output, kept, "other clients are left alone");
    }
    let any = [&sent, input.rest()].concat();
    assert_eq!(rewritten(&any, read_bytes), rewritten(&any, any.len()), "the reads make no difference");
}

/// `None` if the connection ends.
fn rewritten(sent: &[u8], read_bytes: usize) -> Option<Vec<u8>> {
    let (mut rewriter, mut output) = (AuthorityRewriter::default(), Vec::new());
    for read in sent.chunks(read_bytes) {
        output.extend_from_slice(&read[..rewriter.receive(read)]);
        while let Some(part) = rewriter.next_part().ok()? {
            output.extend_from_slice(&part);
        }
    }
    Some(output)
}

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// What a client sends, the same without its empty DATA frames, and what that means.
fn client(input: &mut Input<'_>) -> (Vec<u8>, Vec<u8>, Vec<Item>) {
    let (mut sent, mut items, mut encoder) = (PREFACE.to_vec(), Vec::new(), Encoder::new());
    let mut kept = sent.clone();
    for _ in 0..input.below(16) {
        let stream = input.byte();
        if input.below(4) == 3 {
            let (kind, flags, length) = (input.pick(&[0, 3, 4, 6, 8, 200]), input.byte(), input.below(40));
            let other = frame(kind, flags, stream, input.bytes(length));
            sent.extend(&other);
            if kind != DATA || other.len() > 9 || flags & (END_STREAM | PADDED) != 0 {
                kept.extend(&other);
                items.push(Item::Other(other));
            }
            continue;
        }
        let mut fields = vec![(b":authority".to_vec(), input.pick(&[REFUSED, REFUSED, b"a:1"]).to_vec())];
        for _ in 0..input.below(4) {
            // Long values evict others from the table.
            fields.push((vec![b'a' + input.byte() % 26], vec![b'v'; input.pick(&[0, 9, 127, 1500, 5000])]));
        }
        let block = encoder.encode(fields.iter().map(|(name, value)| (&name[..], &value[..])));
        let flags = input.byte() & (END_STREAM | PADDED | PRIORITY);
        let frames = header_frames(input, flags, stream, &block);
        sent.extend(&frames);
        kept.extend(&frames);
        items.push(Item::Headers { stream, ends_stream: flags & END_STREAM != 0, fields });
    }
    (sent, kept, items)
}

fn header_frames(input: &mut Input<'_>, flags: u8, stream: u8, block: &[u8]) -> Vec<u8> {
    let (first, rest) = block.split_at(block.len() - input.below(block.len() + 1));
    let padding = vec![0; if flags & PADDED != 0 { input.below(9) } else { 0 }];
    let mut payload = Vec::from_iter((flags & PADDED != 0).then_some(padding.len() as u8));
    payload.extend(if flags & PRIORITY != 0 { &[0; 5][..] } else { &[] });
    payload.extend([first, &padding].concat());
    if rest.is_empty() {
        return frame(HEADERS, flags | END_HEADERS, stream, &payload);
    }
    [frame(HEADERS, flags, stream, &payload), frame(CONTINUATION, END_HEADERS, stream, rest)].concat()
}

/// Reads rewritten frames, which have neither padding nor priority.
fn server(bytes: &[u8]) -> Vec<Item> {
    let mut rest = bytes.strip_prefix(PREFACE).expect("the preface");
    let (mut items, mut decoder, mut block, mut ends_stream) =
        (Vec::new(), Decoder::new(), Vec::new(), false);
    while let [high, middle, low, kind, flags, _, _, _, stream, ..] = *rest {
        let whole;
        (whole, rest) = rest.split_at(9 + u32::from_be_bytes([0, high, middle, low]) as usize);
        match kind {
            HEADERS => (block, ends_stream) = (whole[9..].to_vec(), flags & END_STREAM != 0),
            CONTINUATION => block.extend(&whole[9..]),
            _ => items.push(Item::Other(whole.to_vec())),
        }
        if matches!(kind, HEADERS | CONTINUATION) && flags & END_HEADERS != 0 {
            items.push(Item::Headers { stream, ends_stream, fields: decoder.decode(&block).expect("HPACK") });
        }
    }
    items
}

/// Clients with several requests, one of them followed by a header block that names a missing entry of the table.
pub fn seeds() -> Vec<Vec<u8>> {
    let request = [1, 0, 0, 2, 3, 3, 4, 1, 0x29, 7, 0, 2];
    let three = [&[5, 3][..], &request, &request, &request].concat();
    vec![[&three, &frame(HEADERS, END_HEADERS, 7, &[0xff, 0x20])[..]].concat(), three, vec![0, 2, 1, 0, 2]]
}
