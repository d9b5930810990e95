//! A log on a disk of its own: `--wal-dir` names it, no copy shares it, and without it nothing starts.

use super::site::{Site, command_in};

const WAL: &str = "--wal-dir=wal";
const COPY: &str = "--data-dir=copy";

#[test]
fn a_copy_runs_on_the_log_that_the_flag_names() {
    for is_released in [false, true] {
        let mut site = Site::stopped("named", &[WAL]);
        if is_released {
            site.make_released("d0");
        }
        site.sh("cp -a d0 copy; cp -a wal copy-wal");
        site.assert_serves(&[COPY, "--wal-dir=copy-wal"], "kept");
        site.change(&[COPY], "other");
        site.assert_serves(&[], "kept");
        site.refused(0, &["--wal-dir=copy-wal"], "has a log, but this member's is in");
        site.assert_serves(&[COPY], "other");
    }
}

#[test]
fn a_copy_never_shares_the_log() {
    let mut site = Site::stopped("shared", &[WAL]);
    site.sh("cp -a d0 copy; cp -a d0 second");
    site.refused(0, &[COPY, WAL], "belongs to");
    assert!(site.try_sh("etched util recover copy").is_err_and(|error| error.contains("belongs to")));
    let message = site.refused(0, &[COPY], "belongs to");
    site.sh(command_in(&message, "", "cp -a"));
    site.assert_serves(&[COPY], "kept");
    site.change(&[COPY, "--wal-dir=NEW"], "other");
    let second = ["--data-dir=second", "--wal-dir=second-wal"];
    let message = site.refused(0, &second, "has no log");
    site.sh(command_in(&message, "", "mkdir"));
    site.change(&second, "other");
    site.assert_serves(&[WAL], "kept");
}

#[test]
fn a_renamed_directory_keeps_its_log_and_a_copied_one_has_to_name_it() {
    let mut site = Site::stopped("renamed", &[WAL]);
    site.sh("cp -a d0 copy; mv d0 renamed");
    site.refused(0, &[COPY], "is a copy");
    site.assert_serves(&["--data-dir=renamed"], "kept");
    site.sh("rm -r renamed");
    site.refused(0, &[COPY], "start once with --wal-dir=");
    site.assert_serves(&[COPY, WAL], "kept");
    site.make_released("copy");
    site.sh("cp -a copy d0");
    // Without a record in the log, only the times of creation tell the copy from the original.
    if site.path("d0/LOCK").metadata().and_then(|found| found.created()).is_ok() {
        site.refused(0, &[], "is a copy");
    }
}

#[test]
fn a_log_moves_to_another_disk() {
    let mut site = Site::stopped("moved", &[]);
    for flag in [WAL, "--wal-dir=second"] {
        let message = site.refused(0, &[flag], "has no log");
        site.sh(command_in(&message, "", "mkdir"));
        site.assert_serves(&[flag], "kept");
    }
    site.sh("cp -a second third");
    site.change(&["--wal-dir=third"], "later");
    site.refused(0, &["--wal-dir=second"], "has a log, but this member's is in");
    site.assert_serves(&[], "later");
}

#[test]
fn the_operator_chooses_between_two_logs() {
    let mut site = Site::stopped("two logs", &[]);
    site.sh("cp -a d0/member/wal wal");
    let message = site.refused(0, &[WAL], "has a log, but this member's is in");
    site.sh(command_in(&message, "", "mkdir"));
    site.assert_serves(&[WAL], "kept");
}

#[test]
fn a_missing_or_foreign_log_is_refused() {
    let mut site = Site::stopped("missing", &[WAL]);
    site.change(&["--data-dir=other", "--wal-dir=other-wal"], "other");
    site.refused(0, &["--data-dir=new", WAL], "contains the log of another member");
    site.sh("mv wal unmounted");
    for flags in [&[][..], &[WAL], &[WAL, "--force-new-cluster"]] {
        let message = site.refused(0, flags, "is its disk mounted?");
        site.sh(command_in(&message, "", "mkdir"));
        site.refused(0, flags, "restore a backup");
        site.sh("rmdir wal");
    }
    site.refused(0, &["--wal-dir=other-wal"], "contains the log of another member");
    site.sh("etched util recover other --data-dir=restored; rm -r restored/member/wal");
    site.refused(0, &["--data-dir=restored", "--wal-dir=unmounted"], "contains the log of another member");
    site.assert_serves(&["--wal-dir=unmounted"], "kept");
}

#[test]
fn a_reset_needs_the_log_to_go_too() {
    let mut site = Site::stopped("reset", &[WAL]);
    site.sh("rm -rf d0/member");
    let message = site.refused(0, &[WAL], "has no data");
    site.sh(command_in(&message, "", "mkdir"));
    site.assert_serves(&[WAL], "");
}

#[test]
fn the_flag_may_name_a_folder_in_the_data_directory() {
    for flag in ["--wal-dir=d0/wal", "--wal-dir=d0/member/wal/", "--wal-dir=d0/log"] {
        let mut site = Site::stopped("inside", &[flag]);
        site.make_released("d0");
        site.assert_serves(&[flag], "kept");
        site.sh("cp -a d0 copy");
        site.refused(0, &[COPY, flag], "log");
        site.change(&[COPY, &flag.replace("d0", "copy")], "other");
        site.assert_serves(&[], "kept");
    }
}
