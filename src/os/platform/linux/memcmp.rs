//! Replaces musl's `memcmp`, which compares one byte at a time and takes ten times as long as glibc's for a key of
//! Kubernetes. Only the binary includes it, so a program that embeds the library keeps its own.

use std::ffi::c_int;
use std::slice;

const WORD: usize = size_of::<u64>();

/// Must not compare slices or arrays, because that calls `memcmp`.
fn compare(left: &[u8], right: &[u8]) -> c_int {
    let (Some(left_end), Some(right_end)) = (left.last_chunk::<WORD>(), right.last_chunk::<WORD>()) else {
        return left.iter().zip(right).map(|(a, b)| a.cmp(b) as c_int).find(|order| *order != 0).unwrap_or(0);
    };
    let mut words = left.as_chunks::<WORD>().0.iter().zip(right.as_chunks::<WORD>().0);
    let differ = |(a, b): &(&[u8; WORD], &[u8; WORD])| u64::from_ne_bytes(**a) != u64::from_ne_bytes(**b);
    // The last word overlaps bytes that are known to be equal.
    let (a, b) = words.find(differ).unwrap_or((left_end, right_end));
    u64::from_be_bytes(*a).cmp(&u64::from_be_bytes(*b)) as c_int
}

/// # Safety
///
/// Unless `length` is 0, both pointers must be valid for reading that many bytes.
#[expect(unsafe_code, reason = "the contract is that of the C function")]
#[cfg_attr(not(test), unsafe(no_mangle))]
unsafe extern "C" fn memcmp(left: *const u8, right: *const u8, length: usize) -> c_int {
    if length == 0 {
        return 0;
    }
    unsafe { compare(slice::from_raw_parts(left, length), slice::from_raw_parts(right, length)) }
}

/// The compiler calls this to test for equality.
///
/// # Safety
///
/// As for [`memcmp`].
#[expect(unsafe_code, reason = "the contract is that of the C function")]
#[cfg_attr(not(test), unsafe(no_mangle))]
unsafe extern "C" fn bcmp(left: *const u8, right: *const u8, length: usize) -> c_int {
    unsafe { memcmp(left, right, length) }
}

#[cfg(test)]
#[expect(unsafe_code, reason = "the pointers are those of slices of that length, or the length is 0")]
mod tests {
    use super::*;

    #[test]
    fn the_first_difference_decides_at_any_length_and_alignment() {
        assert_eq!(unsafe { memcmp(std::ptr::null(), std::ptr::null(), 0) }, 0);
        let order = |a: &[u8], b: &[u8]| unsafe { memcmp(a.as_ptr(), b.as_ptr(), a.len()) }.cmp(&0);
        let differ = |a: &[u8], b: &[u8]| unsafe { bcmp(a.as_ptr(), b.as_ptr(), a.len()) } != 0;
        for (start, end) in (0..WORD).flat_map(|start| (start..5 * WORD).map(move |end| (start, end))) {
            for first in 0..=5 * WORD {
                // 0x80 is negative as a signed byte, and the later bytes have the opposite order.
                let mut left = [0x7f; 5 * WORD + 1];
                let mut right = left;
                right[first] = 0x80;
                left[first + 1..].fill(0xff);
                let (left, right) = (&left[start..end], &right[start..end]);
                assert_eq!(order(left, right), left.iter().cmp(right), "{left:?} and {right:?}");
                assert_eq!(order(right, left), right.iter().cmp(left), "{right:?} and {left:?}");
                assert_eq!(differ(left, right), left.iter().ne(right), "{left:?} and {right:?}");
            }
        }
    }
}
