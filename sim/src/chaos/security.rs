//! The encryption and the users that a scenario asks for.

use std::path::{Path, PathBuf};

use etched::api::client::GrpcChannel;
use etched::os::{OsNet, OsRuntime};
use etched::transport::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::auth_client::AuthClient;
use etched_testkit::certificates::Authority;
use sim_workloads::scenario::Scenario;
use tonic::Status;

const USER: &str = "root";
const PASSWORD: &str = "chaos";

#[derive(Clone, Debug)]
pub struct Security {
    /// The directory of the certificates, if connections are encrypted.
    certificates: Option<PathBuf>,
    pub has_users: bool,
}

impl Security {
    /// Writes the certificates into `folder`. All members share one.
    pub fn new(scenario: &Scenario, folder: &Path) -> Result<Security, String> {
        if scenario.encrypted {
            let mut authority = Authority::new(1);
            let own = authority.issue("member", &["127.0.0.1", "localhost"]);
            for (name, text) in
                [("ca.pem", authority.certificate), ("cert.pem", own.certificate), ("key.pem", own.key)]
            {
                let path = folder.join(name);
                std::fs::write(&path, text)
                    .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
            }
        }
        let has_users = scenario.auth_users > 0 && !scenario.auth_stays_disabled;
        Ok(Security { certificates: scenario.encrypted.then(|| folder.to_owned()), has_users })
    }

    pub fn url(&self, address: &str) -> String {
        format!("{}://{address}", if self.certificates.is_some() { "https" } else { "http" })
    }

    fn file(&self, flag: &'static str, name: &str) -> Option<FileFlag> {
        Some(FileFlag { flag, path: self.certificates.as_ref()?.join(name).display().to_string() })
    }

    /// A member's flags. One that `is_behind_proxy` leaves the encryption of its clients' connections to the proxy.
    pub fn flags(&self, is_behind_proxy: bool) -> impl Iterator<Item = (&'static str, String)> {
        let files = [
            self.file("cert-file", "cert.pem").filter(|_| !is_behind_proxy),
            self.file("key-file", "key.pem").filter(|_| !is_behind_proxy),
            self.file("peer-cert-file", "cert.pem"),
            self.file("peer-key-file", "key.pem"),
            self.file("peer-trusted-ca-file", "ca.pem"),
        ];
        let cost = self.has_users.then(|| ("bcrypt-cost", "4".to_owned()));
        files.into_iter().flatten().map(|file| (file.flag, file.path)).chain(cost)
    }

    /// What a program needs to connect, by the names that etcdctl reads.
    pub fn variables(&self) -> impl Iterator<Item = (&'static str, String)> {
        let authority = self.file("ETCDCTL_CACERT", "ca.pem").map(|file| (file.flag, file.path));
        authority.into_iter().chain(self.has_users.then(|| ("ETCDCTL_USER", format!("{USER}:{PASSWORD}"))))
    }

    pub fn client_net(&self) -> Result<SecureNet<OsRuntime>, String> {
        net(TlsSettings { trusted_ca: self.file("cacert", "ca.pem"), ..TlsSettings::default() })
    }

    pub fn server_net(&self) -> Result<SecureNet<OsRuntime>, String> {
        let files = self.file("cert-file", "cert.pem").zip(self.file("key-file", "key.pem"));
        let certificate = files.map(|(certificate, key)| CertificateFiles { certificate, key });
        net(TlsSettings { certificate, protocols: &["h2", "http/1.1"], ..TlsSettings::default() })
    }
}

fn net(settings: TlsSettings) -> Result<SecureNet<OsRuntime>, String> {
    SecureNet::new(OsNet, settings).map_err(|error| error.0)
}

/// Adds the user and enables authentication.
pub async fn enable_users(channel: GrpcChannel) -> Result<(), Status> {
    let (mut client, name) = (AuthClient::new(channel), USER.to_owned());
    client
        .user_add(pb::AuthUserAddRequest {
            name: name.clone(),
            password: PASSWORD.to_owned(),
            ..Default::default()
        })
        .await?;
    client.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.clone(), role: name }).await?;
    client.auth_enable(pb::AuthEnableRequest {}).await.map(drop)
}

/// A token of the user.
pub async fn log_in(channel: GrpcChannel) -> Option<String> {
    let request = pb::AuthenticateRequest { name: USER.to_owned(), password: PASSWORD.to_owned() };
    Some(AuthClient::new(channel).authenticate(request).await.ok()?.into_inner().token)
}
