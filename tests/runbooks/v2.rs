//! Directories with data of the v2 API.

use serde_json::json;

use super::site::{Site, eventually};

#[test]
fn a_member_that_has_served_v2_keeps_its_format() {
    let mut site = Site::serving("v2 downgrade", 1, &["--enable-v2"]);
    eventually(|| site.request(0, "PUT /v2/keys/k?value=v", ""));
    site.call(0, "maintenance/defragment", &json!({}));
    site.kill(0);
    let message = site.try_sh("etched util downgrade d0").expect_err("it would lose the key");
    site.start(0, &["--enable-v2"]);
    assert_eq!(eventually(|| site.request(0, "GET /v2/keys/k", ""))["node"]["value"], "v");
    assert!(message.contains("downgrade the cluster to 0.1.4 first"), "{message}");
    site.assert_one_cluster("kept");
}
