//! Directories with data of the v2 API.

use serde_json::json;

use super::site::{Site, command_in, eventually};

#[test]
fn a_member_that_has_served_v2_is_downgraded_as_advised() {
    let mut site = Site::serving("v2 downgrade", 1, &["--enable-v2"]);
    eventually(|| site.request(0, "PUT /v2/keys/k?value=v", ""));
    site.call(0, "maintenance/defragment", &json!({}));
    site.kill(0);
    let message = site.try_sh("etched util downgrade d0").expect_err("it would lose the key");
    site.start(0, &["--enable-v2"]);
    assert_eq!(eventually(|| site.request(0, "GET /v2/keys/k", ""))["node"]["value"], "v");
    site.request(0, "DELETE /v2/keys/k", "").expect("a delete");
    site.etcdctl(0, command_in(&message, "", "etcdctl"));
    eventually(|| {
        let version = site.request(0, "GET /version", "")?;
        if version["storage"] == "3.6.0" { Ok(()) } else { Err(version.to_string()) }
    });
    site.kill(0);
    site.sh("etched util downgrade d0");
    site.assert_serves(&[], "kept");
}
