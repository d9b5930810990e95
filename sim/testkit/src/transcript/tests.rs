//! The transcripts against the model, and the text format's own corners.

use super::*;
use crate::model::Model;

macro_rules! transcripts {
    ($($name:ident: $file:literal;)*) => {
        $(#[test]
        fn $name() {
            let text = include_str!(concat!("../../../../tests/data/", $file, ".transcript"));
            let replay = replay_on($file, text, &mut Model::new()).unwrap_or_else(|why| panic!("{why}"));
            assert_eq!(replay.difference, None);
        })*
    };
}

transcripts! {
    range: "range";
    put_delete: "put-delete";
    txn: "txn";
    compact: "compact";
}

#[test]
fn errors_name_the_line() {
    let error = |text| replay_on("t", text, &mut Model::new()).unwrap_err();
    assert_eq!(error("fly a\n= rev 1\n"), "t:1: `fly` is no request");
    assert_eq!(error("\nget a color=red\n= rev 1"), "t:2: `color` is no option of `get`");
    assert_eq!(error("= rev 1"), "t:1: a response without a request");
    assert_eq!(error("get \"a"), "t:1: a quote is not closed");
    assert_eq!(error("txn\n  then\n    fly a"), "t:3: `fly` is no request");
}

#[test]
fn a_replay_corrects_responses() {
    let replay = |text| replay_on("t", text, &mut Model::new()).expect("valid");
    let wrong = replay("# first\nput a 1\n= rev 9\n\ntxn\n  then\n    put a 2\n");
    assert_eq!(wrong.difference.as_deref(), Some("t:2: expected\n= rev 9\ngot\n= rev 2\n"));
    assert_eq!(
        wrong.text,
        "# first\nput a 1\n= rev 2\n\ntxn\n  then\n    put a 2\n= rev 3 then\n=   put rev 3\n"
    );
    let corrected = replay(&wrong.text);
    assert_eq!((corrected.difference, corrected.text), (None, wrong.text));
}

#[test]
fn the_spellings_of_etcdctl_mean_the_same() {
    for (etcdctl, own) in [
        ("del jobs/ --prefix", "del jobs/ jobs0"),
        ("etcdctl del --prefix\tjobs/ --prev-kv", "del jobs/ jobs0 prev_kv"),
        ("del a b --range --prev-kv=false", "del a b"),
        (r#"get "a\xff" --prefix"#, r#"get "a\xff" b"#),
        ("get '' --prefix", r#"get "\0" "\0""#),
        ("get a --from-key --limit 2 --rev=3", r#"get a "\0" limit=2 rev=3"#),
        ("get a --sort-by=MODIFY --order=\"DESCEND\"", "get a target=mod order=descend"),
        ("get a --consistency s --min-mod-rev=2", "get a serializable min_mod=2"),
        ("put k 'a b' --lease=1f", "put k \"a b\" lease=31"),
        ("put k -- --prefix", r#"put k "\x2d-prefix""#),
        (r#"put "prev_kv" "a=b\n""#, r#"put -- prev_kv "a\x3db\x0a""#),
        ("put k -1", "put k \"-1\""),
        ("lease grant 60", "grant 0 ttl=60"),
        ("lease revoke 0x10", "revoke 16"),
        ("compaction 5 --physical", "compact 5 physical"),
        ("txn\n if mod(\"k\") > \"3\"\n\n then\n  del k --prefix", "txn\n if mod k > 3\n then\n  del k l"),
    ] {
        let own = parse_request(1, own).expect(own);
        assert_eq!(parse_step_request(etcdctl), Ok(StepRequest::Store(own)), "{etcdctl}");
    }
    assert_eq!(parse_step_request("lease keep-alive --once a"), Ok(StepRequest::Renew(10)));
}

#[test]
fn no_word_of_a_step_is_ignored_or_misread() {
    for (request, complaint) in [
        ("del a --prefx", "`--prefx` is no option of `del`, which has --prefix"),
        ("del a -prefix", "`-prefix` is no option"),
        ("del a —prefix", "`—prefix` is no option"),
        ("del a\u{a0}--prefix", "unusual space"),
        ("del a prefix", "write --prefix"),
        ("del a b --prefix", "only one of"),
        ("del a b c", "`c` is one word too many"),
        ("del a #old", "ambiguous"),
        (r"del a \0", "ambiguous"),
        ("del \"a\"b", "a space must follow"),
        ("del --prefix", "needs a key"),
        ("put k hello world", "`world` is one word too many"),
        (r#"put k "\q""#, "escape"),
        ("put k v prev_kv=no", "true or false"),
        ("put k v --lease=10", "write 0x10 for that, or 0xa for 10"),
        ("get a -w json", "`-w` is no option"),
        ("get a --limit", "needs a value"),
        ("get a limit=1 --limit=2", "given twice"),
        ("get a order=up", "`up` is none of"),
        ("grant 60", "needs a TTL"),
        ("revoke 1 2", "too many"),
        ("lease keep-alive 7", "needs --once"),
        ("txn put a 1", "too many"),
        ("txn\n then put a 1", "2: `put` is one word too many"),
        ("txn\n then\n  put a 1\n then\n  put b 1", "4: a txn has"),
        ("txn\n if mod a = x", "`x` is no number"),
        ("txn\n if mod a >= 1", "`>=` is none of"),
        ("txn\n if age a = 1", "`age` is none of"),
        ("txn\n if value a =", "needs a value"),
        ("txn\n if value a b c = 1", "a compare needs"),
        ("txn\n if value a = 1 and mod a = 2", "`and` is one word too many"),
        ("txn\n if value a = 1 rev=2", "`rev` is no option"),
    ] {
        let error = parse_step_request(request).expect_err(request);
        assert!(error.contains(complaint), "{request}: {error}");
    }
}
