//! `cluster:error-code`: an error has the text of an error in sim/data/api.md that Etched offers, and the
//! gRPC code that belongs to it (etcd:CC4).

use std::collections::BTreeMap;
use std::sync::OnceLock;

use tonic::Code;

use crate::violation::{Checked, violation};

const CONTRACT: &str = include_str!("../../api.md");
const PREFIX: &str = "etcdserver: ";
/// An error without a counterpart in etcd (docs/reference/limits.md).
const READ_BUDGET: &str = "etcdserver: too many bytes in flight for reads, try again later";

/// The errors of the contract that Etched offers: the code by the text.
fn errors() -> &'static BTreeMap<String, Code> {
    static ERRORS: OnceLock<BTreeMap<String, Code>> = OnceLock::new();
    ERRORS.get_or_init(|| {
        let mut errors: BTreeMap<String, Code> = CONTRACT.lines().filter_map(error_of_row).collect();
        errors.insert(READ_BUDGET.to_string(), Code::ResourceExhausted);
        errors
    })
}

/// Text and code of a row in the tables of errors. `None` for other lines and for errors that Etched does not
/// offer.
fn error_of_row(line: &str) -> Option<(String, Code)> {
    let row = line.strip_prefix("| `etcd:ERR")?.trim_end().strip_suffix("| yes |")?;
    let cells: Vec<&str> = row.split('|').map(str::trim).collect();
    let text = match cells[1].split('`').nth(1) {
        Some(whole) => whole.to_string(),
        None => format!("{PREFIX}{}", cells[1]),
    };
    // The second table has no column for the code, which is always Unknown.
    let code = if cells.len() > 3 { cells[2].trim_matches('*') } else { "Unknown" };
    Some((text, code_of_name(code)?))
}

fn code_of_name(name: &str) -> Option<Code> {
    if name == "Canceled" {
        return Some(Code::Cancelled);
    }
    (0..=16).map(Code::from_i32).find(|code| format!("{code:?}") == name)
}

/// Whether `text` is that of a member's error and not of a broken connection.
pub fn is_of_member(text: &str) -> bool {
    text.starts_with(PREFIX) || errors().contains_key(text)
}

/// A member returned an error. The services Lock and Election return errors of the store with the code Unknown
/// (etcd:E6).
pub fn check(code: Code, text: &str, is_coordination: bool) -> Checked {
    let known = errors().get(text).copied();
    let is_right = known == Some(code) || (known.is_some() && is_coordination && code == Code::Unknown);
    if is_of_member(text) && !is_right {
        let expected =
            known.map_or("it is not an error of etcd".to_string(), |code| format!("its code is {code:?}"));
        violation!(
            "cluster:error-code",
            "a member returned the error `{text}` with the code {code:?}; {expected}"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_the_codes_of_the_contract() {
        assert!(errors().len() > 40, "{:#?}", errors());
        assert_eq!(check(Code::Unavailable, "etcdserver: no leader", false), Ok(()));
        assert_eq!(check(Code::Unknown, "etcdserver: no leader", true), Ok(()));
        assert_eq!(check(Code::DeadlineExceeded, "context deadline exceeded", false), Ok(()));
        assert_eq!(check(Code::Unknown, "election: no leader", true), Ok(()));
        assert_eq!(check(Code::Internal, "the connection broke", false), Ok(()));
        for (code, text) in [
            (Code::Unknown, "etcdserver: no leader"),
            (Code::NotFound, "etcdserver: lease not found"),
            (Code::Unavailable, "election: no leader"),
        ] {
            assert_eq!(check(code, text, false).expect_err(text).checker, "cluster:error-code");
        }
    }
}
