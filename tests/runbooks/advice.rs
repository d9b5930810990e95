//! The list of all messages that recommend a command, and the tests of those that concern no data directory.

use std::path::{Path, PathBuf};

use super::site::{Site, command_in};

/// The file below `src/`, the number of commands in its messages, and the tests that follow them.
const ADVICE: &[(&str, usize, &[&str])] = &[
    ("cli/util/recover.rs", 1, &["a_stale_survivor_warns_of_lost_writes_and_begins_a_cluster"]),
    ("config/backup.rs", 1, &["a_backup_key_is_made_as_advised"]),
    ("config/discovery/registry.rs", 2, &["a_registry_is_set_up_and_its_full_cluster_is_joined"]),
    ("config/flags/offered.rs", 1, &["a_member_that_was_not_added_is_told_how"]),
    ("embed/listeners.rs", 1, &["the_limit_of_open_files_is_raised_as_advised"]),
    ("embed/takeover/advice.rs", 1, &["the_survivors_of_a_lost_proposer_are_migrated"]),
    ("legacy/format_1/directory.rs", 1, &["a_checkpoint_of_format_1_outlives_its_log"]),
    ("node/advice/damage.rs", 1, &["a_damaged_checkpoint_is_rebuilt_from_a_whole_log"]),
    (
        "node/advice/mod.rs",
        3,
        &[
            "a_wiped_member_is_refused_and_joins_anew",
            "old_copies_of_all_members_lead_to_a_recovery",
            "a_member_with_a_damaged_log_is_replaced",
            "the_data_outlives_its_identity",
        ],
    ),
    ("node/directory/flags.rs", 1, &["directories_restored_without_flags_do_not_become_separate_clusters"]),
    (
        "node/directory/paths/etcd.rs",
        2,
        &["etcds_log_may_be_elsewhere_or_lost", "a_restore_into_the_data_directory_is_never_ignored"],
    ),
    ("node/directory/paths/files.rs", 1, &["the_operator_chooses_between_two_stores"]),
    ("node/directory/paths/layout.rs", 2, &["the_operator_chooses_between_two_stores"]),
    (
        "node/directory/paths/log.rs",
        6,
        &[
            "a_missing_or_foreign_log_is_refused",
            "a_copy_never_shares_the_log",
            "a_log_moves_to_another_disk",
            "the_operator_chooses_between_two_logs",
            "a_reset_needs_the_log_to_go_too",
        ],
    ),
    ("node/members/forced.rs", 1, &["force_acts_once_until_the_operator_says_otherwise"]),
    ("raft/membership/join.rs", 1, &["a_wiped_member_is_refused_and_joins_anew"]),
    (
        "types/shell.rs",
        2,
        &[
            "a_member_that_was_not_added_is_told_how",
            "a_removed_member_is_refused_and_joins_anew",
            "a_learner_of_etcd_is_added_again",
            "a_single_member_goes_on_without_the_damaged_part_of_its_log",
            "a_checkpoint_without_its_log_goes_on_by_force",
            "a_damaged_log_of_format_1_is_refused_and_the_advice_works",
        ],
    ),
];

/// How commands begin in the source of a message.
const COMMANDS: [&str; 11] = [
    "'etched ",
    "'etcdctl ",
    "'etcdutl ",
    "'mkdir ",
    "'mv ",
    "'cp ",
    "'rm ",
    "'ulimit ",
    "'openssl ",
    "'--name=",
    ".move_aside(",
];

/// The Rust files below `folder`, with their paths from there.
fn sources(folder: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let (mut sources, mut open): (_, Vec<PathBuf>) = (Vec::new(), vec![root.clone()]);
    while let Some(path) = open.pop() {
        open.extend(path.read_dir().into_iter().flatten().map(|entry| entry.expect("a name").path()));
        if path.extension().is_some_and(|extension| extension == "rs") {
            let name = path.strip_prefix(&root).expect("below").display().to_string();
            sources.push((name, std::fs::read_to_string(&path).expect("text")));
        }
    }
    sources.sort();
    sources
}

#[test]
fn every_recommended_command_has_a_test() {
    let product = sources("src");
    let count = |text: &str| COMMANDS.iter().map(|command| text.matches(command).count()).sum();
    let found = product.iter().map(|(name, text)| (name.as_str(), count(text)));
    let found: Vec<(&str, usize)> =
        found.filter(|(name, count)| *count > 0 && !name.contains("tests")).collect();
    let listed: Vec<(&str, usize)> = ADVICE.iter().map(|(name, count, _)| (*name, *count)).collect();
    assert_eq!(found, listed, "follow the new advice in a test, and list it");
    let tests = sources("tests");
    for test in ADVICE.iter().flat_map(|(.., tests)| *tests) {
        assert!(tests.iter().any(|(_, text)| text.contains(&format!("fn {test}()"))), "no test {test}");
    }
}

#[test]
fn the_limit_of_open_files_is_raised_as_advised() {
    let mut site = Site::stopped("files", &[]);
    site.start_after("ulimit -n 100", 0, &[]);
    let (_, message) = site.exit(0);
    site.start_after(command_in(&message, "", "ulimit"), 0, &[]);
    site.assert_one_cluster("kept");
}

#[test]
fn a_backup_key_is_made_as_advised() {
    let mut site = Site::stopped("key", &[]);
    let flags = [&format!("--backup-url=file://{}", site.folder.path("backup")), "--backup-key-file=key"];
    site.sh("mkdir backup; echo secret > key");
    site.start(0, &flags);
    let (_, message) = site.exit(0);
    let without_openssl =
        "command -v openssl || openssl() { od -An -vtx1 -N$3 /dev/urandom | tr -d ' \\n'; echo; }";
    site.sh(&format!("{without_openssl}; {} > key", command_in(&message, "", "openssl")));
    site.assert_serves(&flags, "kept");
}

#[test]
fn a_registry_is_set_up_and_its_full_cluster_is_joined() {
    let registry = Site::serving("registry", 1, &[]);
    let mut site = Site::new("discovered", 3);
    site.has_initial_cluster = false;
    let flags = [&format!("--discovery-endpoints={}", registry.client_url(0)), "--discovery-token=new"];
    let message = site.refused(0, &flags, "the registry has no key");
    registry.etcdctl(0, command_in(&message, "", "etcdctl"));
    (0..3).for_each(|member| site.start(member, &flags));
    site.put(0, "kept");
    site.assert_one_cluster("kept");
    let message = site.refused(3, &flags, "the cluster is full");
    site.rejoin(3, &message.replace("NAME", "m3").replace("URL", &site.peer_url(3)));
    site.assert_one_cluster("kept");
}
