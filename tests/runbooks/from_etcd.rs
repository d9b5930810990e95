//! Directories that etcd's own tools have written. `with-etcd --record` makes them: restores of a snapshot in which `key`
//! has the value `saved`, for three members (`d0` to `d2`) and for one (`single`).

use std::sync::{Mutex, MutexGuard, PoisonError};

use super::site::{Site, command_in};

/// The peer ports in the directories, below those of `free_port`.
const PEER_PORTS: [u16; 3] = [9380, 9381, 9382];

pub fn unpack(site: &Site, version: &str, names: &str) {
    site.sh(&format!(
        "tar xzf \"{}/tests/runbooks/etcd-{version}.tar.gz\" {names}",
        env!("CARGO_MANIFEST_DIR")
    ));
}

/// A site with `d0` to `d2`, and the right to use their ports.
pub fn restored_site(version: &str) -> (MutexGuard<'static, ()>, Site) {
    static PORTS: Mutex<()> = Mutex::new(());
    let mut site = Site::new(&format!("restored {}", etched_testkit::free_port()), 3);
    site.peer_ports = PEER_PORTS.to_vec();
    unpack(&site, version, "d0 d1 d2");
    (PORTS.lock().unwrap_or_else(PoisonError::into_inner), site)
}

#[test]
fn restored_members_of_etcd_become_one_cluster() {
    // Each machine has its own directory, or all have a copy of one.
    for (version, copy) in
        [("3.7", "true"), ("3.4", "true"), ("3.7", "rm -r d1 d2; cp -a d0 d1; cp -a d0 d2")]
    {
        let (_ports, mut site) = restored_site(version);
        site.sh(copy);
        for member in 0..3 {
            site.sh(&format!("etched util migrate d{member} --data-dir=new{member} --name=m{member}"));
        }
        (0..3).for_each(|member| site.start(member, &[&format!("--data-dir=new{member}")]));
        site.assert_one_cluster("saved");
    }
}

#[test]
fn migrate_keeps_etcds_members_unless_it_is_forced() {
    let mut site = Site::new("membership", 1);
    unpack(&site, "3.7", "d1");
    let text = site.sh("etched util migrate d1 --data-dir=plain");
    assert!(text.contains("for member m1") && text.contains("m2=http://127.0.0.1:9382"), "{text}");
    let unknown = site.try_sh("etched util migrate d1 --data-dir=d0 --name=other");
    assert!(unknown.is_err_and(|error| error.contains("cannot tell which")));
    let url = site.peer_url(0);
    let alone = format!(
        "etched util migrate d1 --data-dir=d0 --name=m0 --initial-advertise-peer-urls={url} --initial-cluster=m0={url}"
    );
    assert!(site.try_sh(&alone).is_err_and(|error| error.contains("add --force-new-cluster")));
    site.sh(&format!("{alone} --force-new-cluster"));
    site.assert_serves(&[], "saved");
}

#[test]
fn a_restore_into_the_data_directory_is_never_ignored() {
    let mut site = Site::stopped("restore", &[]);
    unpack(&site, "3.7", "single");
    site.sh("mv d0 current; cp -a current released");
    site.make_released("released");
    let restores = [
        "cp -a released d0",
        // As rsync merges the folders.
        "cp -a current d0",
    ];
    let expected = "has two stores";
    for before in restores {
        site.sh(&format!("rm -rf d0 NEW; {before}; cp -a single/member d0"));
        let message = site.refused(0, &[], expected);
        site.refused(0, &["--force-new-cluster"], expected);
        site.sh(command_in(&message, "", "etched"));
        site.assert_serves(&["--data-dir=NEW"], "saved");
        site.sh(command_in(&message, "to continue with Etched", "mkdir"));
        site.assert_serves(&[], "kept");
    }
    site.sh("rm -r d0/member; cp -a single/member d0");
    site.assert_serves(&[], "saved");
}

#[test]
fn etcds_log_may_be_elsewhere_or_lost() {
    let mut site = Site::new("etcd log", 1);
    unpack(&site, "3.7", "single");
    site.sh("mv single d0; mv d0/member/wal wal");
    site.refused(0, &["--data-dir=new", "--wal-dir=wal"], "contains an etcd log");
    site.sh("etched util migrate d0 --data-dir=NEW --etcd-wal-dir=wal --wal-dir=NEW.wal");
    site.assert_serves(&["--data-dir=NEW", "--wal-dir=NEW.wal"], "saved");
    site.sh("rm -r NEW wal");
    let message = site.refused(0, &[], "contains etcd data");
    let migrate = command_in(&message, "", "etched");
    assert!(site.try_sh(migrate).is_err_and(|error| error.contains("add --ignore-log")));
    site.sh(&format!("{migrate} --ignore-log"));
    site.assert_serves(&["--data-dir=NEW"], "saved");
}

/// `learner` is the directory of a stopped etcd at port 9383, to which a learner at port 9384 was added.
#[test]
fn a_learner_of_etcd_is_added_again() {
    let mut site = Site::new("etcd learner", 1);
    site.peer_ports = vec![9383, 9384];
    unpack(&site, "3.7", "learner");
    let own = format!(
        "etched util migrate learner --data-dir=d1 --initial-advertise-peer-urls={}",
        site.peer_url(1)
    );
    let refusal = site.try_sh(&own).expect_err("a learner");
    let note = site.sh("etched util migrate learner --data-dir=d0");
    let add = command_in(&note, "", "etcdctl");
    assert_eq!(add, command_in(&refusal, "", "etcdctl"));
    site.start(0, &[]);
    let (cluster, name) = (site.etcdctl(0, add), add.split(' ').nth(3).expect("a name"));
    site.start(1, &[&cluster, "--initial-cluster-state=existing", "--name", name]);
    let id = u64::from_str_radix(&site.id(0, 1), 16).expect("an id").to_string();
    site.call(0, "cluster/member/promote", &serde_json::json!({ "ID": id }));
    site.assert_one_cluster("saved");
}
