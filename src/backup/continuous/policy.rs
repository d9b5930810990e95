//! A member uploads by the cluster's policy. Its own flags only give it access: to the destination and to the keys.

use crate::backup::archive::{Archive, BackupKey, BackupSettings};
use crate::runtime::Runtime;
use crate::types::BackupPolicy;

/// `None` if the member lacks the key of `policy`.
pub(super) fn settings_for(own: &BackupSettings, policy: &BackupPolicy) -> Option<BackupSettings> {
    let mut other_keys: Vec<_> = [own.key.clone()].into_iter().chain(own.other_keys.clone()).collect();
    let at = other_keys.iter().position(|key| key.as_ref().map(BackupKey::id) == policy.key)?;
    let key = other_keys.remove(at);
    Some(BackupSettings {
        key,
        other_keys,
        interval_ms: policy.interval_ms,
        retention_ms: policy.retention_ms,
        ..own.clone()
    })
}

pub(super) fn archive<R: Runtime>(settings: &BackupSettings) -> Archive {
    Archive::new::<R>(settings.store.clone(), settings.key.clone())
        .with_other_keys(settings.other_keys.clone())
}
