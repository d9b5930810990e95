//! The encodings of a configuration file or a key file: UTF-8, or UTF-16 with a byte order mark.

use std::io;

/// The text in `bytes`.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let not_utf16 = |_| "it is not valid UTF-16".to_owned();
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => String::from_utf16le(rest).map_err(not_utf16),
        [0xfe, 0xff, rest @ ..] => String::from_utf16be(rest).map_err(not_utf16),
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            format!("line {} is not UTF-8", valid.split(|byte| *byte == b'\n').count())
        }),
    };
    text.map_err(|fault| {
        io::Error::new(io::ErrorKind::InvalidData, format!("{fault}; save the file as UTF-8"))
    })
}
