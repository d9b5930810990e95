//! The configuration of one start of a member.

use super::{Error, Host};
use crate::api::SpanSettings;
use crate::config::discovery::Discovery;
use crate::config::options::{self, Options};
use crate::config::takeover::{self, EtcdSettings, TakeoverMode};
use crate::config::v2::V2Options;
use crate::config::values::{FlagValues, Problems};
use crate::config::{arguments, config_file, member_list, spans, tls};
use crate::node::InitialMember;
use crate::node::jwt::Jwt;
use crate::os::OsHost;
use crate::runtime::Runtime;
use crate::transport::tls::{SecureNet, TlsSettings};

/// The configuration of one start. What the flags mean depends on the data directory, so read them for each start.
#[derive(Debug)]
pub struct Config<H = OsHost> {
    /// What the flags say, and the settings that have no flag.
    pub options: Options,
    pub(super) host: H,
    /// The members that the flags name, even if the data directory overrules them.
    pub(super) intended: Vec<InitialMember>,
    pub(super) spans: Option<SpanSettings>,
    pub(super) takeover: TakeoverMode,
    pub(super) etcd: EtcdSettings,
    pub(crate) v2: V2Options,
}

impl Config {
    /// Reads the flags of `etched --help`, such as `--data-dir=/var/lib/etcd`. `ETCD_` variables are not read.
    pub fn from_flags(flags: impl IntoIterator<Item = impl Into<String>>) -> Result<Self, Error> {
        Config::read(OsHost, flags.into_iter().map(Into::into).collect(), Vec::new())
    }
}

impl<H: Host> Config<H> {
    /// Reads flags, `ETCD_` variables and the configuration file that they name, for a member on `host`.
    pub fn read(host: H, flags: Vec<String>, variables: Vec<(String, String)>) -> Result<Self, Error> {
        Self::from_values(host, &Self::values(flags, variables))
    }

    pub(crate) fn values(flags: Vec<String>, variables: Vec<(String, String)>) -> FlagValues {
        let mut values =
            arguments::read(flags, variables, |path| config_file::decode(H::Runtime::read_file(path)?));
        member_list::take_from_file(&mut values, H::Runtime::read_file);
        values
    }

    pub(crate) fn from_values(host: H, values: &FlagValues) -> Result<Self, Error> {
        let options = options::parse_for(values, host.processors(), |path| host.knows_its_cluster(path));
        let spans = spans::settings(values, &mut Problems::default());
        Ok(Config {
            options: options.map_err(Error::Config)?,
            host,
            intended: member_list::intended(values),
            spans,
            takeover: takeover::mode(values),
            etcd: EtcdSettings::of(values),
            v2: V2Options::of(values),
        })
    }

    /// Checks the directories and files that the configuration names, as `--check-config` does. Changes nothing.
    pub fn check(&self) -> Result<(), Error> {
        let options = &self.options;
        let discovery = options.discovery.as_ref().and_then(Discovery::tls);
        let member = options.data_dir.join(crate::node::directory::paths::MEMBER);
        let checks = [
            self.host.check_directories(options),
            self.check_certificates(&options.client_tls),
            self.check_certificates(&options.node.peer_tls),
            discovery.map_or(Ok(()), |settings| self.check_authorities(settings)),
            options.backup.as_ref().map_or(Ok(()), |backup| backup.check(&self.host, &member)),
            options.node.jwt.clone().map_or(Ok(()), |jwt| Jwt::<H::Runtime>::open(jwt).map(drop)),
        ];
        let problems: Vec<String> = checks.into_iter().filter_map(Result::err).collect();
        if problems.is_empty() { Ok(()) } else { Err(Error::Config(problems)) }
    }

    /// Reads the files of a side that may have only CAs and a revocation list.
    fn check_authorities(&self, settings: &TlsSettings) -> Result<(), String> {
        let net = SecureNet::<H::Runtime>::new(self.host.net(), settings.clone());
        net.and_then(|net| net.check_authorities()).map_err(|error| error.to_string())
    }

    /// Reads the files. Automatic certificates are created at the start.
    fn check_certificates(&self, settings: &TlsSettings) -> Result<(), String> {
        if tls::files_to_create::<H::Runtime>(settings).is_some() {
            return self.check_authorities(&TlsSettings {
                certificate: None,
                accepts_any_server: false,
                ..settings.clone()
            });
        }
        let net = SecureNet::<H::Runtime>::new(self.host.net(), settings.clone());
        net.map(drop).map_err(|error| error.to_string())
    }
}
