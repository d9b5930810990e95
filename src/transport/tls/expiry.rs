//! When the certificates, CAs and revocation lists in use expire, for warnings in the log and for metrics.

use std::future::pending;
use std::time::Duration;

use super::SecureNet;
use super::endpoint::Endpoint;
use super::files::{Chain, read_chain};
use super::provider::now;
use super::settings::FileFlag;
use super::x509::Certificate;
use crate::runtime::{Runtime, SideJob};

const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
const DAY: i64 = 86_400;
/// Greatest time before the end of a certificate in which it is reported.
const MAX_NOTICE: i64 = 30 * DAY;

/// What a file holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Leaf,
    Intermediate,
    Authority,
    RevocationList,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Leaf => "leaf",
            Kind::Intermediate => "intermediate",
            Kind::Authority => "ca",
            Kind::RevocationList => "crl",
        }
    }
}

/// The first certificate or list of a kind to expire in a file.
pub(crate) struct Expiry {
    pub file: FileFlag,
    pub kind: Kind,
    /// The issuer, for a list.
    pub subject: String,
    /// First and last second.
    pub validity: (i64, i64),
}

/// Reports each of the [`expiries`] daily once a tenth of their validity is left. Never returns.
pub async fn report_expiry<R: Runtime>(files: Vec<FileFlag>, nets: Vec<SecureNet<R>>) {
    SideJob::Credentials.keep_running::<R, _>(|| report(files.clone(), nets.clone()), pending::<()>()).await;
}

async fn report<R: Runtime>(files: Vec<FileFlag>, nets: Vec<SecureNet<R>>) {
    let mut reported = i64::MIN;
    loop {
        let (files, nets, now) = (files.clone(), nets.clone(), now::<R>());
        if now.saturating_sub(reported) >= DAY {
            let check = move || expiries(&files, &nets).iter().filter(|it| is_reported(it, now)).count();
            if R::spawn_blocking("certificate expiry", check).await.is_ok_and(|count| count > 0) {
                reported = now;
            }
        }
        R::sleep(CHECK_INTERVAL).await;
    }
}

/// The Unix time at which the first certificate of the file expires. `None` if it is not readable. Blocks.
#[cfg(mutants)]
pub fn expiry_of<R: Runtime>(file: &FileFlag) -> Option<i64> {
    of_certificate::<R>(file, &[]).first().map(|leaf| leaf.validity.1)
}

/// Those of this member's certificate `files`, and of the CAs and revocation lists of `nets`. Blocks.
pub(crate) fn expiries<R: Runtime>(files: &[FileFlag], nets: &[SecureNet<R>]) -> Vec<Expiry> {
    let own = files.iter().flat_map(|file| of_certificate(file, nets));
    own.chain(nets.iter().flat_map(|net| of_trust(&net.endpoint))).collect()
}

/// See [`Endpoint::file_conditions`].
pub(crate) fn file_conditions<R: Runtime>(nets: &[SecureNet<R>]) -> Vec<(&'static str, bool)> {
    nets.iter().flat_map(|net| net.endpoint.file_conditions()).collect()
}

/// Those of the chain that `nets` present for `file`, which is an earlier one while the file is not usable. If none of
/// them uses the file, those of the file. The leaf comes first.
fn of_certificate<R: Runtime>(file: &FileFlag, nets: &[SecureNet<R>]) -> Vec<Expiry> {
    let of_chain = |Chain { leaf, intermediates }: &Chain| {
        let intermediate = first_of(file, Kind::Intermediate, intermediates.unrenewed());
        first_of(file, Kind::Leaf, [leaf]).into_iter().chain(intermediate).collect()
    };
    let presented = nets.iter().filter_map(|net| net.endpoint.presented(file));
    match presented.min_by_key(|it| it.chain.leaf.validity.1) {
        Some(presented) => of_chain(&presented.chain),
        None => {
            let read = R::read_file(&file.path).ok().and_then(|pem| read_chain(file, &pem).ok());
            read.map_or_else(Vec::new, |(_, chain)| of_chain(&chain))
        }
    }
}

fn of_trust<R: Runtime>(endpoint: &Endpoint<R>) -> Vec<Expiry> {
    let settings = &endpoint.settings;
    if settings.certificate.is_none() {
        return Vec::new();
    }
    let authority = settings.trusted_ca.as_ref().and_then(|file| {
        let trusted = endpoint.trusted().ok()?;
        first_of(file, Kind::Authority, trusted.unrenewed())
    });
    let list = settings.revocation_list.as_ref().and_then(|file| {
        let revoked = endpoint.revoked().ok()?;
        let (issuer, validity) = revoked.validities().min_by_key(|(_, (_, last))| *last)?;
        Some(Expiry { file: file.clone(), kind: Kind::RevocationList, subject: issuer.to_owned(), validity })
    });
    authority.into_iter().chain(list).collect()
}

fn first_of<'a>(
    file: &FileFlag,
    kind: Kind,
    all: impl IntoIterator<Item = &'a Certificate>,
) -> Option<Expiry> {
    let first = all.into_iter().min_by_key(|one| one.validity.1)?;
    Some(Expiry { file: file.clone(), kind, subject: first.subject.to_string(), validity: first.validity })
}

/// Logs an expiry if it is near.
fn is_reported(Expiry { file, kind, subject, validity }: &Expiry, now: i64) -> bool {
    let Some(left) = notice(*validity, now) else { return false };
    let (flag, path, hours) = (format!("--{}", file.flag), &file.path, left / 3600);
    let (is_list, kind) = (*kind == Kind::RevocationList, kind.name());
    if is_list {
        tracing::warn!(flag, path, issuer = subject, hours, "the CRL is due for an update; replace the file");
    } else if left < 0 {
        tracing::error!(flag, path, kind, subject, "the certificate has expired; replace the file");
    } else {
        tracing::warn!(flag, path, kind, subject, hours, "the certificate expires soon; replace the file");
    }
    true
}

/// The seconds that are left, if the end is near.
fn notice((first, last): (i64, i64), now: i64) -> Option<i64> {
    let left = last.saturating_sub(now);
    (left <= MAX_NOTICE.min(last.saturating_sub(first) / 10)).then_some(left)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_tenth_is_reported_but_at_most_a_month() {
        assert_eq!(notice((0, 10 * DAY), 9 * DAY), Some(DAY));
        assert_eq!(notice((0, 10 * DAY), 9 * DAY - 1), None);
        assert_eq!(notice((0, 10 * DAY), 11 * DAY), Some(-DAY));
        assert_eq!(notice((0, 3650 * DAY), 3600 * DAY), None);
        assert_eq!(notice((0, 3650 * DAY), 3620 * DAY), Some(30 * DAY));
    }
}
