//! Warns in the log before certificates expire.

use std::future::pending;
use std::time::Duration;

use super::SecureNet;
use super::files::read_chain;
use super::provider::now;
use super::settings::FileFlag;
use crate::runtime::{Runtime, SideJob};

const CHECK_INTERVAL: Duration = Duration::from_secs(3600);
const DAY: i64 = 86_400;
/// Greatest time before the end of a certificate in which it is reported.
const MAX_NOTICE: i64 = 30 * DAY;

/// Reports the certificates of [`validity_in_use`] daily once a tenth of their validity is left. Never returns.
pub async fn report_expiry<R: Runtime>(files: Vec<FileFlag>, nets: Vec<SecureNet<R>>) {
    SideJob::Credentials.keep_running::<R, _>(|| report(files.clone(), nets.clone()), pending::<()>()).await;
}

async fn report<R: Runtime>(files: Vec<FileFlag>, nets: Vec<SecureNet<R>>) {
    let mut reported = i64::MIN;
    loop {
        let (files, nets, now) = (files.clone(), nets.clone(), now::<R>());
        if now.saturating_sub(reported) >= DAY {
            let check = move || files.iter().filter(|file| is_reported(file, &nets, now)).count();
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
    validity_in_use::<R>(file, &[]).map(|(_, last)| last)
}

/// First and last second of the certificate that `nets` present for `file`, which is an earlier one while the file is
/// not usable. If none of them uses the file, those of the file. Blocks.
pub(crate) fn validity_in_use<R: Runtime>(file: &FileFlag, nets: &[SecureNet<R>]) -> Option<(i64, i64)> {
    let presented =
        nets.iter().filter_map(|net| net.endpoint.validity_of(file)).min_by_key(|(_, last)| *last);
    presented.or_else(|| Some(read_chain(file, &R::read_file(&file.path).ok()?).ok()?.1.validity))
}

/// Reports the certificate of the file if it expires soon.
fn is_reported<R: Runtime>(file: &FileFlag, nets: &[SecureNet<R>], now: i64) -> bool {
    let Some(left) = validity_in_use(file, nets).and_then(|validity| notice(validity, now)) else {
        return false;
    };
    let (flag, path) = (format!("--{}", file.flag), &file.path);
    if left < 0 {
        tracing::error!(flag, path, "the certificate has expired; replace the file");
    } else {
        tracing::warn!(flag, path, hours = left / 3600, "the certificate expires soon; replace the file");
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
