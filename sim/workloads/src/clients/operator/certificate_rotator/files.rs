//! Replaces the files of a port, well or badly, and keeps the model of them current.

use etched::runtime::Runtime;
use etched_testkit::certificates::Authority;
use sim_check::Checked;
use sim_check::admission::Files;
use sim_check::credentials::certificate::{Certificate, Usage, bundle};
use sim_check::credentials::pem;
use sim_world::{SimRuntime, lock};

use super::applicants::REVOCABLE;
use super::flags::dialling_folder;
use super::{Port, Rotator};
use crate::cluster::certificates::{Side, write_identity, write_trusted};

fn path((member, side): Port, name: &str) -> String {
    format!("{}/{name}", side.folder(member))
}

fn read(port: Port, name: &str) -> Vec<u8> {
    SimRuntime::read_file(&path(port, name)).unwrap_or_default()
}

impl Rotator {
    fn model(&mut self, port: Port) -> &mut Files {
        self.files.get_mut(&port).expect("a port of a member")
    }

    /// The first of `trusted` is the pinned certificate.
    pub(super) fn trust(&mut self, port: Port, trusted: Vec<Certificate>) {
        write_trusted(&self.run.world, &port.1.folder(port.0), &trusted);
        self.model(port).trusted = trusted;
    }

    pub(super) fn reissue(&mut self, port @ (member, side): Port, ca: &Certificate) {
        let issuer = if self.random.coin() { ca.intermediate(self.next_serial()) } else { ca.clone() };
        let mut own = side.issue(&issuer, self.next_serial(), member);
        if side == Side::Peer && self.cluster.flag(member, "peer-client-cert-file").is_some() {
            let dialling =
                Certificate { usage: Some(Usage::Client), ..side.issue(ca, self.next_serial(), member) };
            write_identity(&self.run.world, &dialling_folder(member), &dialling.identity());
            self.dialling.insert(member, dialling);
            own.usage = Some(Usage::Server);
        }
        write_identity(&self.run.world, &side.folder(member), &own.identity());
        self.model(port).own = own;
    }

    /// Writes a file of several lists, in DER and PEM with text between them, that has `serial` and some others.
    fn revoke(&mut self, port: Port, serial: u64) {
        let mut revoked: Vec<u64> = REVOCABLE.into_iter().filter(|_| self.random.coin()).collect();
        revoked.insert(self.random.below(revoked.len() as u64 + 1) as usize, serial);
        let (authority, mut file) = (Authority::new(1), Vec::new());
        for serials in revoked.chunks(self.random.between(1, 4) as usize) {
            let der = authority.revoke(serials);
            let block = pem("X509 CRL", &der);
            file.extend(match self.random.below(7) {
                0 | 1 => der,
                2 => format!("\nRevoked by the operator:\n# -----BEGIN\n{block}").into_bytes(),
                3 => format!("\u{feff}{}", block.replace('\n', "\r\n")).into_bytes(),
                4 => (authority.certificate.clone() + &block).into_bytes(),
                5 => block.trim_end().into(),
                _ => block.into_bytes(),
            });
        }
        self.run.world.write_file(&path(port, "revoked.crl"), file);
        self.model(port).revoked = Some(revoked);
    }

    /// Revokes a certificate that is in use. New connections are refused, and a client's open one ends.
    pub(super) async fn try_revocation(&mut self, port: Port) -> Checked {
        let (applicant, began_ns) = (self.valid_applicant(port, Usage::Client), self.run.world.now_ns());
        let other = self.valid_applicant(port, Usage::Client);
        let (open, innocent) = (self.connect(port, &applicant).await?, self.connect(port, &other).await?);
        self.revoke(port, applicant.certificate.as_ref().map_or(0, |certificate| certificate.serial));
        self.connect(port, &applicant).await?;
        if port.1 == Side::Peer {
            return Ok(());
        }
        // The wait would leave no time for the other steps if it came after each of them.
        if let Some(open) = open.filter(|_| !self.policies[&port.1].is_open && self.random.below(3) == 0) {
            self.expect_closed(port.0, open, began_ns).await?;
        }
        match innocent {
            Some(open) => self.expect_open(port.0, open, began_ns).await,
            None => Ok(()),
        }
    }

    /// Spoils one file, tries the port, and repairs the file.
    pub(super) async fn try_mistake(&mut self, port: Port) -> Checked {
        let applicant = self.valid_applicant(port, Usage::Client);
        // A member can only fall back on files that it has read.
        if self.connect(port, &applicant).await?.is_none() {
            return Ok(());
        }
        let Files { trusted, .. } = self.files[&port].clone();
        let (name, spoiled) = self.draw_mistake(port);
        let intact = read(port, name);
        lock(&self.cluster.spoiled_until_ns).insert(path(port, ""), u64::MAX);
        self.run.world.write_file(&path(port, name), spoiled);
        // The second handshake finds a file that the member has seen before.
        for _ in 0..2 {
            self.connect(port, &applicant).await?;
        }
        // One bad file must not hold back another.
        self.revoke(port, applicant.certificate.as_ref().map_or(0, |certificate| certificate.serial));
        self.connect(port, &applicant).await?;
        if name != "revoked.crl" {
            self.run.world.write_file(&path(port, name), intact);
        }
        lock(&self.cluster.spoiled_until_ns).insert(path(port, ""), self.run.world.now_ns());
        self.model(port).trusted = trusted;
        Ok(())
    }

    /// A file and its bad content. Changes the model to what the member must make of it.
    fn draw_mistake(&mut self, port @ (member, side): Port) -> (&'static str, Vec<u8>) {
        let cut = |name, length: u64| (name, read(port, name)[..length as usize].to_vec());
        match self.random.below(10) {
            0 => cut("cert.pem", self.random.below(300)),
            1 => cut("key.pem", self.random.below(80)),
            // The new certificate arrives before its key.
            2 | 3 => ("cert.pem", bundle(&[side.issue(&side.first_ca(), self.next_serial(), member).der()])),
            4 => cut("ca.pem", self.random.below(300)),
            5 => {
                self.model(port).trusted.pop();
                cut("ca.pem", read(port, "ca.pem").len() as u64 - self.random.between(2, 200))
            }
            // The CAs are dropped while their certificates are in use.
            6 => {
                self.model(port).trusted.truncate(1);
                ("ca.pem", bundle(&[side.pinned().der()]))
            }
            _ => {
                self.model(port).revoked = None;
                ("revoked.crl", self.damaged_lists())
            }
        }
    }

    /// No list at all, or an intact one with the remains of another.
    fn damaged_lists(&mut self) -> Vec<u8> {
        let der = Authority::new(1).revoke(&REVOCABLE);
        let block = pem("X509 CRL", &der);
        let remains: Vec<u8> = match self.random.below(7) {
            0 => return Vec::new(),
            1 => der[..self.random.log_uniform(1, 200) as usize].into(),
            2 => block[..self.random.log_uniform(6, 200) as usize].into(),
            3 => block[self.random.between(1, 200) as usize..].into(),
            4 => block.lines().nth(1).unwrap_or_default().into(),
            5 => pem("X509 CRL", &der[..100]).into(),
            _ => pem("X509 CRL", &[&der[..], &der[..100]].concat()).into(),
        };
        [block.into_bytes(), remains].concat()
    }
}
