//! `cluster:valid-certificate` for the warnings before a certificate expires. They take days, so they run on the
//! tester's own machine, whose clock skips from hour to hour.

use std::time::Duration;

use etched::runtime::Runtime;
use etched::transport::tls::report_expiry;
use serde_json::Value;
use sim_check::credentials::certificate::Certificate;
use sim_check::{Checked, violation};
use sim_member::host::SimHost;
use sim_member::program::open_log;
use sim_world::SimRuntime;

use super::pause;
use crate::cluster::certificates::write_identity;
use crate::cluster::spelling::plainly;
use crate::run_context::RunContext;

const FOLDER: &str = "expiring";
const LASTING: &str = "expiring-lasting";
const LOG: &str = "expiry.log";
const HOUR: i64 = 3600;
/// The days for which a certificate is valid, and the hours before its end at which the warnings begin.
const NOTICES: [(i64, i64); 3] = [(5, 12), (100, 240), (3650, 720)];

pub async fn run(context: RunContext, host: SimHost) {
    context.judge(try_warnings(&host).await);
}

async fn try_warnings(host: &SimHost) -> Checked {
    let SimHost { world, node, .. } = host;
    let (clock, (days, notice)) = (world.clock(*node), NOTICES[world.seed() as usize % NOTICES.len()]);
    // The notice begins between the second hour and the third.
    let end = clock.unix_seconds() + (notice + 2) * HOUR + HOUR / 2;
    let expiring =
        Certificate { validity: end - days * 24 * HOUR..=end, ..Certificate::root(3).intermediate(1) };
    let is_intermediate = world.stream("expiring certificate", 0).coin();
    let leaf = if is_intermediate { expiring.issue(4, "leaf", Vec::new()) } else { expiring };
    write_identity(world, FOLDER, &leaf.identity());
    let flag = ["cert", "client-cert", "peer-cert", "peer-client-cert"][world.seed() as usize % 4];
    let (prefix, listen, advertise) = match flag.starts_with("peer") {
        true => ("peer-", "listen-peer-urls", "initial-advertise-peer-urls"),
        false => ("", "listen-client-urls", "advertise-client-urls"),
    };
    // The listener needs a certificate too, unless it has the one that expires.
    write_identity(world, LASTING, &Certificate::root(2).identity());
    let flags = [
        (listen.to_owned(), "https://127.0.0.1:2400".to_owned()),
        (advertise.to_owned(), "https://127.0.0.1:2400".to_owned()),
        (format!("{prefix}cert-file"), format!("{LASTING}/cert.pem")),
        (format!("{prefix}key-file"), format!("{LASTING}/key.pem")),
        (format!("{flag}-file"), format!("{FOLDER}/cert.pem")),
        (flag.replace("cert", "key-file"), format!("{FOLDER}/key.pem")),
        ("log-outputs".to_owned(), format!("{}/{LOG}", node.mount_point())),
    ];
    let options = plainly(host, &flags.into()).map_err(|it| it.errors).expect("valid flags").options;
    world.set_log(*node, open_log(host, &options).expect("the tester's own disk"));
    let _reports = SimRuntime::spawn(
        "certificate expiry",
        report_expiry::<SimRuntime>(options.node.certificates, Vec::new()),
    );
    let mut reports = Vec::new();
    for hour in 0..30 {
        pause(100).await;
        let log = world.disk(*node).edit(|tree| tree.read(LOG)).unwrap_or_default();
        for line in String::from_utf8_lossy(&log).lines().skip(reports.len()) {
            let line: Value = serde_json::from_str(line).unwrap_or_default();
            let text = |name: &str| line[name].as_str().unwrap_or_default();
            reports.push(format!("hour {hour}: {} {}", text("level"), text("flag")));
        }
        clock.jump_forward(Duration::from_secs(HOUR.unsigned_abs()));
    }
    let second = if notice < 24 { "error" } else { "warn" };
    let expected = [format!("hour 3: warn --{flag}-file"), format!("hour 27: {second} --{flag}-file")];
    if reports != expected {
        violation!(
            "cluster:valid-certificate",
            "a certificate for {days} days is reported as {reports:?}, not as {expected:?}"
        );
    }
    Ok(())
}
