//! The TLS flags that a seed chooses, and what they mean.

use sim_check::admission::Policy;
use sim_check::credentials::tls::SUITES;
use sim_world::NodeId;
use sim_world::rng::RandomStream;

use crate::cluster::Cluster;
use crate::cluster::certificates::Side;

const SUITE_LISTS: [&str; 3] = [
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
];

/// The folder of the certificate with which a member dials, if it has a separate one.
pub fn dialling_folder(member: NodeId) -> String {
    format!("{}/dialling", Side::Peer.folder(member))
}

/// Adds flags to those of the members. Leaves alone what the scenario has decided.
pub fn draw(cluster: &Cluster, random: &mut RandomStream) {
    let is_open = |names: &[&str]| names.iter().all(|name| cluster.flag(cluster.members[0], name).is_none());
    let set = |name: &str, value: &str| {
        if is_open(&[name]) {
            cluster.members.iter().for_each(|member| cluster.set_flag(*member, name, value));
        }
    };
    if is_open(&["tls-min-version", "tls-max-version", "cipher-suites"]) {
        match random.below(5) {
            0 => set("tls-min-version", "TLS1.3"),
            1 => set("tls-max-version", "TLS1.2"),
            2 | 3 => set("cipher-suites", SUITE_LISTS[random.below(3) as usize]),
            _ => {}
        }
    }
    if random.below(4) == 0 {
        set("peer-skip-client-san-verification", "true");
    }
    for side in Side::BOTH {
        let [names, hosts] = ["cn", "hostname"].map(|kind| format!("{}-cert-allowed-{kind}", side.name()));
        match random.below(9) {
            _ if !is_open(&[&names, &hosts]) => {}
            0..3 => set(&names, &format!("second,{}", side.name())),
            3..6 => set(&hosts, &format!("second.test,{}", side.host())),
            6 => {
                set(&side.flag("auto-tls"), "true");
                let mut unset = vec![side.flag("cert-file"), side.flag("key-file")];
                // Only clients can be restricted beside an automatic certificate.
                if side == Side::Peer || random.coin() {
                    unset.extend([side.flag("trusted-ca-file"), format!("{}-crl-file", side.name())]);
                }
                for name in unset {
                    cluster.members.iter().for_each(|member| cluster.unset_flag(*member, &name));
                }
            }
            _ => {}
        }
    }
    for member in cluster.members.iter().copied() {
        if random.coin() && is_open(&["peer-auto-tls"]) {
            cluster.set_flag(
                member,
                "peer-client-cert-file",
                &format!("{}/cert.pem", dialling_folder(member)),
            );
            cluster.set_flag(member, "peer-client-key-file", &format!("{}/key.pem", dialling_folder(member)));
        }
        for side in Side::BOTH.into_iter().filter(|_| random.below(3) == 0) {
            let urls = format!("http://{0},https://{0}", member.address(side.port()));
            cluster.set_flag(member, &format!("listen-{}-urls", side.name()), &urls);
        }
    }
}

/// What the flags of all members say about one side.
pub fn policy(cluster: &Cluster, side: Side) -> Policy {
    let flag = |name: &str| cluster.flag(cluster.members[0], name).unwrap_or_default();
    let list = |name: &str| flag(name).split_terminator(',').map(str::to_owned).collect::<Vec<_>>();
    let chosen = list("cipher-suites");
    let is_allowed = |name: String| match name.starts_with("TLS13") {
        true => flag("tls-max-version") != "TLS1.2",
        false => {
            flag("tls-min-version") != "TLS1.3"
                && (chosen.is_empty() || chosen.iter().any(|it| name.starts_with(it)))
        }
    };
    Policy {
        is_open: flag(&side.flag("trusted-ca-file")).is_empty(),
        allowed_names: list(&format!("{}-cert-allowed-cn", side.name())),
        allowed_hosts: list(&format!("{}-cert-allowed-hostname", side.name())),
        checks_address: side == Side::Peer && flag("peer-skip-client-san-verification") != "true",
        suites: SUITES.into_iter().filter(|suite| is_allowed(format!("{suite:?}"))).collect(),
    }
}
