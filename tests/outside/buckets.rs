//! Backups in buckets, with each way to reach them and to get credentials.

use super::mock_cloud::Cloud;
use super::*;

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
