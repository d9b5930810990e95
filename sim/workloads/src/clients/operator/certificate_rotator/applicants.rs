//! The certificates with which the operator tries a port. Each differs from a valid one in one respect, which may or
//! may not matter.

use sim_check::admission::{APPLICANT_NAMES, Applicant};
use sim_check::credentials::certificate::{Certificate, Signs, Usage};
use sim_check::credentials::tls::SUITES;

use super::{Port, Rotator};

/// The serial numbers that revocation lists choose from. Some need a leading zero in DER, or share their last byte.
pub const REVOCABLE: [u64; 6] = [100, 101, 200, 356, 1 << 40 | 100, u64::MAX];

impl Rotator {
    /// An applicant whom the port accepts.
    pub(super) fn valid_applicant(&mut self, port: Port, usage: Usage) -> Applicant {
        let (serial, side) = (self.next_serial(), port.1);
        let ca = self.random.pick(&self.files[&port].trusted[1..]).unwrap_or(&self.cas[0]);
        Applicant {
            usage,
            suite: *self.random.pick(&self.policies[&side].suites).unwrap_or(&SUITES[0]),
            names_port: self.random.below(3) == 0,
            certificate: Some(side.issue(ca, serial, self.node)),
            has_key: true,
            address: self.node.ip(),
        }
    }

    pub(super) fn draw_applicant(&mut self, port: Port, usage: Usage) -> Applicant {
        let mut applicant = self.valid_applicant(port, usage);
        let Some(leaf) = &mut applicant.certificate else { return applicant };
        match self.random.below(24) {
            0 if usage == Usage::Client => applicant.certificate = None,
            0 | 1 => applicant.has_key = false,
            2..4 => applicant.suite = SUITES[self.random.below(4) as usize],
            4 => *leaf = port.1.pinned(),
            5..8 => self.vary_issuer(port, leaf),
            8..10 => {
                let name = port.1.name();
                let names = [
                    String::new(),
                    "second".to_owned(),
                    name.to_uppercase(),
                    format!("{name}s"),
                    name[..3].to_owned(),
                ];
                leaf.common_name = self.random.pick(&names).cloned().unwrap_or_default();
            }
            10..14 => self.vary_hosts(port, &mut leaf.hosts),
            14..19 => self.vary_limits(port, leaf),
            _ => self.add_intermediates(port, leaf),
        }
        applicant
    }

    fn vary_issuer(&mut self, (_, side): Port, leaf: &mut Certificate) {
        let Some(issuer) = leaf.issuer.as_deref_mut() else { return };
        match self.random.below(6) {
            0 => *issuer = side.pinned(),
            // The name of the CA, with another key.
            1 => issuer.serial = self.next_serial(),
            2 => leaf.issuer = None,
            // The CA of the other side, one that was dropped, or one that this member does not know yet.
            _ => *issuer = self.cas[self.cas.len().saturating_sub(1 + self.random.below(3) as usize)].clone(),
        }
    }

    /// `hosts` are the applicant's address and the allowed host.
    fn vary_hosts(&mut self, (member, _): Port, hosts: &mut Vec<String>) {
        let (other_address, other_name) = (member.ip(), member.to_string());
        let [name, alias] = APPLICANT_NAMES;
        let places =
            [&other_address, &other_name, name, alias, "*.operator.test", "*.tor.test", "operator.test"];
        let allowed = ["second.test", "*.allowed.test", "allowed.test", "other.allowed.test"];
        match self.random.below(8) {
            0 => hosts.clear(),
            1 => *hosts = vec![other_address],
            2..6 => hosts[0] = places[self.random.below(7) as usize].to_owned(),
            _ => hosts[1] = allowed[self.random.below(4) as usize].to_owned(),
        }
    }

    /// Changes what every certificate of a chain is checked for. Dates are within a second of the member's clock.
    fn vary_limits(&mut self, (member, _): Port, certificate: &mut Certificate) {
        let near = self.run.world.clock(member).unix_seconds() + self.random.below(3) as i64 - 1;
        match self.random.below(4) {
            0 => certificate.validity = near - 100..=near,
            1 => certificate.validity = near..=near + 100,
            2 => certificate.usage = self.random.pick(&[Usage::Client, Usage::Server]).copied(),
            _ => certificate.serial = REVOCABLE[self.random.below(6) as usize],
        }
    }

    fn add_intermediates(&mut self, port: Port, leaf: &mut Certificate) {
        let Some(issuer) = leaf.issuer.as_deref_mut() else { return };
        *issuer = issuer.intermediate(self.next_serial());
        match self.random.below(8) {
            0 => issuer.signs = Signs::Nothing,
            1 | 2 => issuer.signs = Signs::Depth(self.random.below(2) as u8),
            3 => issuer.excluded_domain = self.random.pick(&["allowed.test", "other.test"]).copied(),
            _ => self.vary_limits(port, issuer),
        }
        for _ in 0..self.random.below(3) {
            *issuer = issuer.intermediate(self.next_serial());
        }
    }
}
