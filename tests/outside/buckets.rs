//! Backups in buckets, with each way to reach them and to get credentials.

use super::mock_cloud::Cloud;
use super::*;
use crate::program;

const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "static"), ("AWS_SECRET_ACCESS_KEY", "secret")];

/// Saves a write at `url`, and restores it while the service refuses two reads.
fn save_and_restore(folder: &TempDir, cloud: &Cloud, url: &str, variables: &[(&str, &str)]) {
    let flags = [&format!("--backup-url={url}"), "--backup-interval=50ms"];
    let member = Member::start_with(variables, &folder.path("saved"), &flags);
    put(&member);
    let run = |arguments: &[&str]| program::run(arguments, variables, &folder.0);
    eventually(|| run(&["util", "backup", "status", url]).stdout.contains("(revision 2)"));
    drop(member);
    cloud.state().refusals = 2;
    let restored = run(&["util", "backup", "restore", url, "--data-dir=restored"]);
    assert_eq!((restored.code, cloud.state().refusals), (Some(0), 0), "{restored:?}");
    let member = Member::start(&folder.path("restored"), &[]);
    assert!(http(member.client_address, "POST /v3/kv/range", r#"{"key":"YQ=="}"#).contains("Yg=="));
}

#[test]
fn s3_through_a_proxy_with_virtual_hosts_and_checksums() {
    let cloud = Cloud::start();
    let variables = [
        ("AWS_ENDPOINT_URL", "http://s3.invalid"),
        ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"),
        ("HTTP_PROXY", &cloud.url),
    ];
    save_and_restore(&TempDir::new("proxy"), &cloud, "s3://b/x", &[&KEYS[..], &variables].concat());
    assert!(cloud.has_seen(&["PUT http://b.s3.invalid/x/", "x-amz-checksum-sha256", "Credential=static/"]));
}

#[test]
fn the_credentials_of_an_instance_role_are_refreshed() {
    let cloud = Cloud::start();
    let variables = [("AWS_ENDPOINT_URL", &*cloud.url), ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &cloud.url)];
    save_and_restore(&TempDir::new("instance"), &cloud, "s3://b/x", &variables);
    let uploads: Vec<_> = cloud.state().requests.extract_if(.., |head| head.starts_with("PUT /b/")).collect();
    let key = |head: &str| head.split_once("Credential=")?.1.split_once('/').map(|(key, _)| key.to_owned());
    assert!(uploads.iter().any(|head| key(head) != key(&uploads[0])), "{uploads:?}");
}

#[test]
fn a_pod_gets_credentials_for_its_token() {
    let (cloud, folder) = (Cloud::start(), TempDir::new("pod"));
    std::fs::write(folder.path("token"), "pod-token").expect("a file");
    let variables = [
        ("AWS_ENDPOINT_URL", &*cloud.url),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &cloud.url),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &format!("{}/pod", cloud.url)),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &folder.path("token")),
    ];
    save_and_restore(&folder, &cloud, "s3://b/x", &variables);
    assert!(cloud.has_seen(&["GET /pod", "pod-token"]) && !cloud.has_seen(&["/latest/"]));
}

#[test]
fn google_cloud_storage() {
    let cloud = Cloud::start();
    let rest = r#""disable_oauth":true,"client_email":"","private_key":"","private_key_id":"""#;
    let account = format!(r#"{{"gcs_base_url":"{}",{rest}}}"#, cloud.url);
    save_and_restore(
        &TempDir::new("google"),
        &cloud,
        "gs://b/x",
        &[("GOOGLE_SERVICE_ACCOUNT_KEY", &account)],
    );
}

#[test]
fn azure_blob_storage() {
    let cloud = Cloud::start();
    let variables = [
        ("AZURE_STORAGE_ENDPOINT", &*cloud.url),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ACCOUNT_KEY", "c2VjcmV0"),
    ];
    save_and_restore(&TempDir::new("azure"), &cloud, "az://b/x", &variables);
    assert!(cloud.has_seen(&["PUT /b/x/", "SharedKey account:"]));
}

#[test]
fn an_unmounted_share_is_not_recreated() {
    let folder = TempDir::new("share");
    let flags = [
        &format!("--backup-url=file://{}", folder.path("share/backup")),
        &format!("--log-outputs=stderr,{}", folder.path("log")),
        "--backup-interval=20ms",
    ];
    let member = Member::start(&folder.path("data"), &flags);
    let has_note = || {
        let files = std::fs::read_dir(folder.path("data")).expect("a folder").flatten();
        let inner =
            files.flat_map(|it| std::fs::read_dir(it.path()).into_iter().flatten().flatten().chain([it]));
        inner.into_iter().any(|file| file.file_name().to_string_lossy().starts_with("backup-"))
    };
    put(&member);
    eventually(has_note);
    member.stop();
    std::fs::rename(folder.path("share"), folder.path("away")).expect("renamed");
    let member = Member::start(&folder.path("data"), &flags);
    put(&member);
    let metrics = || http(member.client_address, "GET /metrics", "");
    eventually(|| !metrics().contains("\netched_backup_failures_total 0\n"));
    assert!(!folder.0.join("share").exists());
    eventually(|| {
        std::fs::read_to_string(folder.path("log")).is_ok_and(|log| log.contains("mount its share"))
    });
}

#[test]
fn the_start_and_the_check_refuse_the_same_backup_flags() {
    let folder = TempDir::new("senseless");
    std::fs::write(folder.path("key"), "12".repeat(32)).expect("a file");
    let (url, blocked) = (format!("--backup-url=file://{}", folder.path("b")), folder.path("key/b"));
    let cases: [(&[&str], &str); 9] = [
        (&["--backup-key-file=key"], "--backup-key-file needs --backup-url"),
        (&["--backup-retention=1h"], "--backup-retention needs --backup-url"),
        (&[&url, "--backup-retention=0s"], "--backup-retention (0s) must be at least"),
        (&[&url, "--backup-interval=0s"], "--backup-interval must be"),
        (&[&url, "--backup-key-file="], "--backup-key-file is empty"),
        (&[&url, "--backup-key-file=none,key"], "--backup-key-file must be"),
        (&[&url, "--backup-key-file=key,lost"], "--backup-key-file lost"),
        (&[&format!("--backup-url=file://{blocked}")], "cannot use the backup directory"),
        (&[&format!("--backup-url=file://{}", folder.path("key"))], "cannot use the backup directory"),
    ];
    let ports = ["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];
    for (flags, words) in cases {
        for mode in ["--check-config", "--check-config=false"] {
            let exit = program::run(&[flags, &ports, &[mode, "--data-dir=data"]].concat(), &[], &folder.0);
            assert!(exit.code != Some(0) && exit.stderr.contains(words), "{flags:?} {mode}: {exit:?}");
        }
    }
}

#[test]
fn the_check_of_a_backup_fails_once_it_falls_behind() {
    let folder = TempDir::new("check");
    let (url, copy) = (format!("file://{}", folder.path("share")), format!("file://{}", folder.path("copy")));
    let member =
        Member::start(&folder.path("data"), &[&format!("--backup-url={url}"), "--backup-interval=20ms"]);
    let endpoints = format!("--endpoints={}", member.client_address);
    let check =
        |flags: &[&str]| program::run(&[&["util", "backup", "check"], flags].concat(), &[], &folder.0);
    put(&member);
    eventually(|| check(&[&url, &endpoints, "--max-age=1ms"]).stdout.contains("revision 2"));
    std::fs::rename(folder.path("share"), folder.path("copy")).expect("renamed");
    let added = http(member.client_address, "POST /v3/auth/role/add", r#"{"name":"app"}"#);
    assert!(added.starts_with("HTTP/1.1 200"), "{added}");
    let exit = check(&[&copy, &endpoints, "--max-age=1ms"]);
    assert!(exit.code == Some(1) && exit.stderr.contains("the cluster has later changes"), "{exit:?}");
    put(&member);
    assert_eq!([check(&[&copy]).code, check(&[&copy, &endpoints]).code], [Some(0); 2]);
    let exit = check(&[&copy, &endpoints, "--max-age=1ms"]);
    assert!(exit.code == Some(1) && exit.stderr.contains("the cluster is at revision 3"), "{exit:?}");
    assert_eq!([check(&[&copy, "--max-age=1ms"]).code, check(&[&url]).code], [Some(1); 2]);
    drop(member);
    assert_eq!(check(&[&copy, &endpoints]).code, Some(1));
}

/// Variables of all services that lead to `cloud` and nowhere else.
fn on_loopback(cloud: &Cloud) -> Vec<(&'static str, &str)> {
    let (url, host) = (&cloud.url[..], cloud.url.trim_start_matches("http://"));
    vec![
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", url),
        ("AWS_ENDPOINT_URL", url),
        ("AWS_ENDPOINT_URL_STS", url),
        ("AZURE_AUTHORITY_HOST", url),
        ("AZURE_STORAGE_ACCOUNT_KEY", "c2VjcmV0"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ENDPOINT", url),
        ("GCE_METADATA_HOST", host),
        ("GCE_METADATA_IP", host),
        ("GOOGLE_BASE_URL", url),
        ("GOOGLE_BEARER_TOKEN", "token"),
        ("IDENTITY_ENDPOINT", url),
    ]
}

/// The error of `etched util backup status`, where `variables` replace those of [`on_loopback`].
fn status_error(folder: &TempDir, cloud: &Cloud, url: &str, variables: &[(&str, &str)]) -> String {
    let exit = program::run(
        &["util", "backup", "status", url],
        &[&on_loopback(cloud), variables].concat(),
        &folder.0,
    );
    assert_eq!(exit.code, Some(1), "{exit:?}");
    exit.stderr
}

#[test]
fn prefixes_in_s3_are_plain_text() {
    for (prefix, encoded) in [("x//y", "x//y"), ("x/../y", "x/../y"), ("./x\ty", "./x%09y")] {
        let cloud = Cloud::start();
        let variables = [&on_loopback(&cloud)[..], &KEYS].concat();
        save_and_restore(&TempDir::new("literal"), &cloud, &format!("s3://b/{prefix}"), &variables);
        assert!(cloud.has_seen(&[&format!("PUT /b/{encoded}/"), "/base-000000 "]), "{prefix}");
    }
}

#[test]
fn a_listing_that_does_not_end_properly_restores_nothing() {
    for url in ["s3://b/x", "gs://b/x", "az://b/x"] {
        let (cloud, folder) = (Cloud::start(), TempDir::new("listing"));
        let variables = [&on_loopback(&cloud)[..], &KEYS].concat();
        cloud.state().objects.insert("x/../of//another\u{1}program".to_owned(), Vec::new());
        save_and_restore(&folder, &cloud, url, &variables);
        let run =
            |command: &[&str]| program::run(&[&["util", "backup"], command].concat(), &variables, &folder.0);
        assert!(run(&["verify", url]).stdout.contains("to 2 restore"));
        let empty = "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>";
        for page in ["<Error><Code>InternalError</Code></Error>", &empty.replace("false", "true"), empty] {
            cloud.state().section_page = Some(page.to_owned());
            for exit in [run(&["restore", url, "--data-dir=short"]), run(&["verify", url])] {
                assert_eq!(exit.code, Some(1), "{url} {page}: {exit:?}");
                assert!(page == empty || exit.stderr.contains("listing"), "{exit:?}");
            }
        }
    }
}

#[test]
fn bad_variables_are_refused_before_any_request() {
    let (cloud, folder) = (Cloud::start(), TempDir::new("variables"));
    let (spaced, token) = (format!("{}/a b", cloud.url), folder.path("token"));
    std::fs::write(&token, "token\n").expect("a file");
    for (url, name, value) in [
        ("az://b", "AZURE_STORAGE_ACCOUNT_NAME", "account\n"),
        ("az://b", "AZURE_STORAGE_TOKEN", "token\n"),
        ("az://b", "AZURE_TENANT_ID", "a b"),
        ("az://b", "AZURE_STORAGE_ENDPOINT", "localhost:1"),
        ("az://b", "AZURE_AUTHORITY_HOST", &spaced),
        ("az://b", "IDENTITY_HEADER", "secret\r\n"),
        ("gs://b", "GOOGLE_BEARER_TOKEN", "token\n"),
        ("gs://b", "GOOGLE_BASE_URL", &spaced),
        ("gs://b", "GCE_METADATA_HOST", "127.0.0.1:1\n"),
        ("s3://b", "AWS_REGION", "a b"),
        ("s3://b", "AWS_ENDPOINT_URL_STS", &spaced),
        ("s3://b", "AWS_EC2_METADATA_SERVICE_ENDPOINT", &spaced),
        ("s3://b", "AWS_CONTAINER_CREDENTIALS_FULL_URI", &spaced),
        ("s3://b", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token),
    ] {
        let error = status_error(&folder, &cloud, url, &[(name, value)]);
        assert!(error.contains(name) && error.lines().count() == 1, "{name}: {error}");
    }
    assert_eq!(cloud.state().requests, [""; 0]);
}

#[test]
fn a_disabled_metadata_service_is_never_asked() {
    let (cloud, folder) = (Cloud::start(), TempDir::new("no-metadata"));
    for half in [
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "token"),
        ("AWS_ROLE_ARN", "role"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &cloud.url),
    ] {
        let error = status_error(&folder, &cloud, "s3://b", &[("AWS_EC2_METADATA_DISABLED", "true"), half]);
        assert!(error.contains("needs credentials"), "{error}");
    }
    assert_eq!(cloud.state().requests, [""; 0]);
}

#[test]
fn no_error_shows_the_password_of_an_endpoint() {
    let (cloud, folder) = (Cloud::start(), TempDir::new("password"));
    cloud.state().forbids = true;
    for (url, name) in [
        ("s3://b", "AWS_ENDPOINT_URL"),
        ("s3://b", "AWS_EC2_METADATA_SERVICE_ENDPOINT"),
        ("gs://b", "GOOGLE_BASE_URL"),
        ("az://b", "AZURE_STORAGE_ENDPOINT"),
    ] {
        let keys = if name == "AWS_ENDPOINT_URL" { &KEYS[..] } else { &[] };
        for user in ["me:hunter2", "me:hunter2 x", "me:hunter2/x"] {
            let endpoint = cloud.url.replace("://", &format!("://{user}@"));
            let error = status_error(&folder, &cloud, url, &[keys, &[(name, &endpoint)]].concat());
            assert!(error.contains("127.0.0.1") && !error.contains("hunter2"), "{error}");
        }
    }
    let exit = program::run(&["--backup-url=s3://me:hunter2@b"], &on_loopback(&cloud), &folder.0);
    assert!(exit.stderr.contains("--backup-url must be") && !exit.stderr.contains("hunter2"), "{exit:?}");
}

#[test]
fn an_issued_credential_with_a_line_break_is_a_failure_of_the_backup_only() {
    let (cloud, folder) = (Cloud::start(), TempDir::new("issued"));
    let member = Member::start_with(&on_loopback(&cloud), &folder.path("data"), &["--backup-url=s3://b/x"]);
    cloud.state().token = "t\\n";
    eventually(|| {
        put(&member);
        !http(member.client_address, "GET /metrics", "").contains("\netched_backup_failures_total 0\n")
    });
    put(&member);
}
