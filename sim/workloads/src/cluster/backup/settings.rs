//! What the simulated S3 service demands of its clients besides a signature, and the variables that make them comply.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use sim_member::host::set_variable;
use sim_world::{NodeId, World};

use super::signature::Request;
use super::{BUCKET, STAGE_BUCKET};

const ENCRYPTION: &str = "aws:kms";
const KEY_ID: &str = "simulated-key";

#[derive(Clone)]
pub struct Settings {
    /// Without a port.
    pub host: String,
    /// Whether each bucket has a host name of its own.
    is_virtual: bool,
    has_checksums: bool,
    encrypts: bool,
}

impl Settings {
    pub fn draw(world: &World, node: NodeId) -> Settings {
        let mut random = world.stream("s3 settings", 0);
        let [is_virtual, has_checksums, encrypts] = [(); 3].map(|()| random.coin());
        for (name, is_set, value) in [
            ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", is_virtual, "true"),
            ("AWS_REQUEST_CHECKSUM_CALCULATION", !has_checksums, "when_required"),
            ("AWS_SERVER_SIDE_ENCRYPTION", encrypts, ENCRYPTION),
            ("AWS_SSE_KMS_KEY_ID", encrypts, KEY_ID),
        ] {
            set_variable(world, name, if is_set { value } else { "" });
        }
        let host = if is_virtual { format!("{node}.test") } else { node.ip() };
        for bucket in [BUCKET, STAGE_BUCKET].into_iter().filter(|_| is_virtual) {
            world.net().add_name(node, &format!("{bucket}.{host}"));
        }
        Settings { host, is_virtual, has_checksums, encrypts }
    }

    /// A port of the service's machine on which nothing listens.
    pub fn closed_endpoint(&self) -> String {
        format!("http://{}:1", self.host)
    }

    /// What precedes `authority` in the request's host: the bucket and a dot, or nothing. `None` if that is wrong.
    pub fn bucket_in_host(&self, request: &Request, authority: &str) -> Option<String> {
        let bucket = request.headers.get("host")?.strip_suffix(authority)?;
        (bucket.is_empty() != self.is_virtual).then(|| bucket.to_owned())
    }

    pub fn has_right_headers(&self, request: &Request) -> bool {
        let checksum = STANDARD.encode(digest(&SHA256, &request.body));
        let headers = [
            ("x-amz-checksum-sha256", self.has_checksums.then_some(&checksum[..])),
            ("x-amz-server-side-encryption", self.encrypts.then_some(ENCRYPTION)),
            ("x-amz-server-side-encryption-aws-kms-key-id", self.encrypts.then_some(KEY_ID)),
        ];
        let has =
            |(name, value): &(&str, Option<&str>)| request.headers.get(*name).map(String::as_str) == *value;
        request.method != "PUT" || headers.iter().all(has)
    }
}
