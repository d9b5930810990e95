//! The path and query of a request. Go accepts bytes in them that a `Uri` refuses or cuts off.

use percent_encoding::percent_encode_byte;

/// Appends a byte of a path or query, as a percent escape if it needs one.
pub fn push_escaped(byte: u8, target: &mut Vec<u8>) {
    match byte {
        b'"' | b'#' | b'<' | b'>' | b'`' | 0x80.. => target.extend(percent_encode_byte(byte).bytes()),
        _ => target.push(byte),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uri_keeps_every_byte_that_go_accepts() {
        for byte in (b'!'..=u8::MAX).filter(|byte| *byte != 0x7f) {
            for start in ["/", "/?"] {
                let mut target = start.as_bytes().to_vec();
                push_escaped(byte, &mut target);
                let uri = http::Uri::try_from(&target[..]).expect("a URI");
                assert_eq!(uri.to_string().as_bytes(), target);
            }
        }
    }
}
