//! The files that the program creates are private, and `--check-config` agrees with the start.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use etched_testkit::certificates::Authority;

use crate::program::{Member, TempDir, run};

/// The files and folders in `folder` that other users have any access to. A generated certificate is no secret.
fn open_to_others(folder: &Path) -> Vec<String> {
    let mut open = Vec::new();
    for path in folder.read_dir().expect("a folder").map(|entry| entry.expect("an entry").path()) {
        let status = path.symlink_metadata().expect("a file");
        if status.permissions().mode() & 0o077 != 0 && !status.is_symlink() && !path.ends_with("cert.pem") {
            open.push(path.display().to_string());
        }
        if status.is_dir() {
            open.extend(open_to_others(&path));
        }
    }
    open
}

#[test]
fn files_with_keys_or_secrets_are_private() {
    let folder = TempDir::new("private");
    let flags = [
        "--listen-client-urls=http://127.0.0.1:0,https://localhost:0".to_owned(),
        "--auto-tls".to_owned(),
        format!("--log-outputs=stderr,{}", folder.path("member.log")),
        format!("--trace-file={}", folder.path("member.trace")),
        format!("--backup-url=file://{}", folder.path("backup")),
    ];
    let member = Member::start(&folder.path("data"), &flags.each_ref().map(String::as_str));
    assert!(member.stop().status.success());
    for created in ["member.log", "member.trace", "backup", "data/fixtures/client/key.pem"] {
        assert!(folder.0.join(created).exists(), "{created}");
    }
    assert_eq!(open_to_others(&folder.0), Vec::<String>::new());
}

#[test]
fn the_check_refuses_what_the_start_refuses() {
    let folder = TempDir::new("agreement");
    std::fs::write(folder.path("ca.pem"), Authority::new(1).certificate).expect("written");
    std::fs::create_dir_all(folder.path("old/fixtures/client")).expect("created");
    for name in ["cert.pem", "key.pem"] {
        std::fs::write(folder.path(&format!("old/fixtures/client/{name}")), "corrupt").expect("written");
    }
    let usual =
        ["--listen-client-urls=https://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0", "--auto-tls"];
    let cases: [(&[&str], &str); 7] = [
        (&["--trusted-ca-file=lost.pem"], "lost.pem"),
        (&["--trusted-ca-file=ca.pem", "--client-crl-file=ca.pem"], "no DER or PEM CRL"),
        (&["--data-dir=old"], "no PEM certificate"),
        (&["--log-outputs=old"], "--log-outputs"),
        (&["--log-outputs=ca.pem/logs/member.log"], "--log-outputs"),
        (&["--trace-file=lost/member.trace"], "--trace-file"),
        (
            &["--enable-distributed-tracing", "--distributed-tracing-address=a b"],
            "--distributed-tracing-address",
        ),
    ];
    for (flags, part) in cases {
        for mode in [&["--check-config"][..], &[]] {
            let exit = run(&[&usual[..], flags, mode].concat(), &[], &folder.0);
            assert!(
                matches!(exit.code, Some(1 | 2)) && exit.stderr.contains(part),
                "{flags:?} {mode:?}: {exit:?}"
            );
        }
    }
}
