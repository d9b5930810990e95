//! Falsified images and backups.

use std::sync::Arc;

use etched_proto::etcdserverpb::{DeleteRangeRequest, PutRequest};
use etched_testkit::Request;
use etched_testkit::model::Model;
use etched_testkit::users::{Change, Users};

use super::image::StoredUser;
use super::*;

#[test]
fn a_difference_names_its_key_lease_or_user() {
    let (mut model, mut users, mut leases) = (Model::new(), Users::default(), LeaseTable::default());
    let put = |key: &'static str| Request::Put(PutRequest { key: key.into(), ..Default::default() });
    let delete = Request::DeleteRange(DeleteRangeRequest { key: "a".into(), ..Default::default() });
    for request in [put("a"), put("b"), delete, put("later")] {
        model.apply(&request).expect("possible");
    }
    users.apply(None, &Change::UserAdd("ann".into(), None)).expect("possible");
    leases.grant(7, 5);
    leases.tick(1, 100, &[]);
    let good = Image {
        revision: 4,
        records: (2..=4).map(|revision| model.events(revision)[0].kv.clone()).collect(),
        leases: leases.clone(),
        auth_revision: 2,
        users: [("ann".to_owned(), StoredUser { password_hash: None, roles: [].into() })].into(),
        ..Image::default()
    };
    let moment =
        Moment { revision: 4, leases: Arc::new(leases), users: Arc::new(users), ..Moment::default() };
    let expectation =
        Expectation { model: &model, moments: vec![&moment], precision: LeasePrecision::Seconds };
    expectation.find(&good).expect("equal");
    let names = |subject: &str, falsify: fn(&mut Image)| {
        let mut bad = good.clone();
        falsify(&mut bad);
        let difference = expectation.find(&bad).expect_err(subject);
        assert!(difference.contains(subject), "{difference}");
    };
    names("deletion of key \"a\"", |image| image.records.truncate(2));
    names("key \"b\"", |image| image.records[1].version = 2);
    names("revision 9", |image| image.revision = 9);
    names("compacted to 3", |image| image.compact_revision = 3);
    names("lease 7", |image| image.leases.clock_ms += 1);
    names("user \"ann\"", |image| image.users.clear());
    names("role \"r\"", |image| image.roles = [("r".to_owned(), Vec::new())].into());
    names("authentication enabled", |image| image.is_auth_enabled = true);
}

#[test]
fn a_catalog_ends_at_a_hole_and_ignores_incomplete_bases() {
    let names =
        ["5-2-10/base-0", "5-2-10/base-1-last", "5-2-10/log-6-7", "8-4-20/base-1-last", "8-4-20/log-9-9"];
    let catalog = Catalog::read(&names.map(|name| format!("00000000000000ab-000001/{name}")), 0xab);
    assert_eq!(catalog.bases, [Base { history: 1, index: 5, revision: 2, time_ms: 10 }]);
    assert_eq!(catalog.end(), Some(7));
    assert!(catalog.has_hole(catalog.bases[0]));
}
