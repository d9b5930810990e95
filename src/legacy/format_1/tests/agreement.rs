//! Members that migrate at different points of the log arrive at the same entries and states.

use super::*;
use crate::state::members::id;
use crate::types::{Caller, Command, Envelope, Error, LogPosition, PutRequest, RequestId};

fn founder(name: &str, peer_urls: &[String], token: &str) -> Member {
    let (name, peer_urls) = (name.to_owned(), peer_urls.to_vec());
    Member { id: id::member_id(&peer_urls, token), name, peer_urls, ..Member::default() }
}

#[test]
fn each_checkpoint_leads_to_the_digests_of_the_log_alone() {
    let (mut digests, mut entries, mut checkpoints) = (BTreeMap::new(), BTreeMap::new(), 0);
    for member in ["m0", "m1", "m2"] {
        let mut files = recorded("cluster", member);
        let with_checkpoint = migrate_and_open(&files).0;
        checkpoints += usize::from(files.remove(CHECKPOINT).is_some());
        for opened in [with_checkpoint, migrate_and_open(&files).0] {
            for (index, digest) in opened.digests {
                assert_eq!(*digests.entry(index).or_insert(digest), digest, "{member} at {index}");
            }
            for entry in opened.entries {
                assert_eq!(*entries.entry(entry.position).or_insert(entry.clone()), entry);
            }
        }
    }
    assert_eq!(checkpoints, 2);
}

#[test]
fn the_flags_must_name_members_that_never_started() {
    let whole = recorded("cluster", "m0");
    let expected = migrate_and_open(&whole).0;
    let (mut first_entry, mut no_log, mut end) = (whole.clone(), whole.clone(), None);
    let read = LogReader::default().segment(Segment { generation: 1, bytes: &whole[FIRST_SEGMENT] }, |offset, records| {
        let is_later = |record: &Record<'_>| matches!(record, Record::Entry(entry) if entry.position != LogPosition::default());
        end = end.or(records.iter().any(is_later).then_some(offset));
        Ok(())
    });
    read.expect("an intact log");
    file(&mut first_entry, FIRST_SEGMENT)[end.expect("a second entry")..].fill(0);
    no_log.remove(FIRST_SEGMENT);

    let listed = |token| -> Vec<Member> {
        expected.identity.members.iter().rev().map(|it| founder("any", &it.peer_urls, token)).collect()
    };
    let (right, other_token) = (listed("etcd-cluster"), listed("other"));
    for (files, entries) in [(first_entry, 1), (no_log, 0)] {
        let disk = disk_with(&files);
        for wrong in [&other_token, &right[1..]] {
            assert!(matches!(migrated_as(&disk, "", wrong), Err(OpenError::Config(_))));
        }
        assert_eq!(disk.operations(), 0);
        migrated_as(&disk, "", &right).expect("a migration");
        let (opened, _) = open(&disk);
        assert_eq!(
            (&opened.identity, &opened.entries[..]),
            (&expected.identity, &expected.entries[..entries])
        );
    }
}

#[test]
fn the_directory_of_another_member_is_refused() {
    let disk = disk_with(&recorded("cluster", "m0"));
    let other = founder("m1", &["http://127.23.80.1:9382".to_owned()], "etcd-cluster");
    let refusal = migrated_as(&disk, "m1", &[other]);
    assert!(refusal.is_err_and(|error| error.to_string().contains("with its own directory")));
    assert_eq!(disk.operations(), 0);
}

#[test]
fn clients_continue_their_numbers() {
    let (_, mut state) = migrate_and_open(&recorded("checkpoint", "m0"));
    let auth = state.meta().auth;
    let caller = Some(Caller { user: auth.users[0].id, auth_revision: auth.revision });
    // Client 1 wrote number 7 before authentication was enabled, and client 11 afterwards.
    for client in [1, 11] {
        let before = state.revision();
        let mut write = |sequence| {
            let command = Command::Put(PutRequest { key: "app/key".into(), ..PutRequest::default() });
            let (request_id, client) = (RequestId::default(), Some((client, sequence)));
            let applied = state.apply(&Envelope { request_id, caller, client, command });
            applied.response.map(|_| applied.revision)
        };
        assert!(write(7).is_ok_and(|revision| revision < before));
        let (too_old, next) = (Err(Error::RetryTooOld), Ok(before + 1));
        assert_eq!([6, 8, 8, 7].map(write), [too_old, next, next, too_old]);
    }
}
