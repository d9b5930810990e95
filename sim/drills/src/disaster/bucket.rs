//! A backup in a bucket of the simulated S3 service, and wrong settings for it.

use etched::runtime::Machine;
use sim_check::restored::Catalog;
use sim_check::{Checked, violation};
use sim_member::host::set_variable;
use sim_workloads::cluster::backup::{KEY_FILE, Service};
use sim_world::Files;

use super::Remains;
use super::operator::{Operator, RUNBOOK};

const BUCKET: &str = "copy";

impl Operator {
    /// Each mistake has its own message, and none looks like a bucket without a backup.
    pub async fn misconfigure_bucket(&self, remains: &Remains) -> Checked {
        let (Some(backup), Some(copy)) = (self.cluster.backup(), &remains.backup) else { return Ok(()) };
        if Catalog::read(copy.objects.keys(), copy.cluster_id).bases.is_empty() {
            return Ok(());
        }
        self.reset_machines();
        let (service, none) = (Service::start(&self.world, BUCKET), Files::new());
        let key =
            if backup.plan.is_encrypted { format!("--backup-key-file={KEY_FILE}") } else { String::new() };
        let status = |url: &str| format!("backup status {url} {key}");
        let command = status(&service.url(BUCKET));
        self.refuse_because("no complete backup", &command, &none).await?;
        service.set_objects(BUCKET, &copy.objects);
        let in_bucket = self.succeed(&command, &none).await?;
        in_bucket.expect(&format!("cluster {:x}: ", copy.cluster_id))?;
        for (reason, url) in [
            ("NoSuchBucket", "s3://backups"),
            ("no complete backup", "s3://copy/other//b"),
            ("is not usable", "gs://copy/a/../b"),
            ("the URL must be", "s3:///a"),
        ] {
            self.refuse_because(reason, &status(url), &none).await?;
        }
        // Whatever a command does with these, it can reach only the simulated service.
        let (endpoint, closed) = (service.endpoint(), service.closed_endpoint());
        set_variable(&self.world, "AWS_EC2_METADATA_SERVICE_ENDPOINT", &closed);
        set_variable(&self.world, "AWS_EC2_METADATA_DISABLED", "TRUE");
        self.succeed(&command, &none).await?.expect(&in_bucket.text)?;
        for (reason, name, value) in [
            ("SignatureDoesNotMatch", "AWS_SECRET_ACCESS_KEY", "wrong"),
            ("AWS_SESSION_TOKEN contains a line break", "AWS_SESSION_TOKEN", "token\n"),
            ("needs credentials", "AWS_ACCESS_KEY_ID", ""),
            ("is not a valid URL", "AWS_ENDPOINT_URL_S3", &format!("{endpoint}/a b")),
            ("refused", "AWS_ENDPOINT_URL_S3", &closed),
        ] {
            let right = self.cluster.host(self.console.node()).variable(name).unwrap_or_default();
            set_variable(&self.world, name, value);
            self.refuse_because(reason, &command, &none).await?;
            set_variable(&self.world, name, &right);
        }
        service.hang();
        let began_ns = self.world.now_ns();
        self.refuse_because("timed out", &command, &none).await?;
        let seconds = (self.world.now_ns() - began_ns) / 1_000_000_000;
        if !(59..=61).contains(&seconds) {
            violation!(RUNBOOK, "a request to a silent bucket ends after {seconds} s instead of a minute");
        }
        Ok(())
    }
}
