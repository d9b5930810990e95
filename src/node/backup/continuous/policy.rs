//! A member uploads by the cluster's policy. Its own flags only give it access: to the destination and to the keys.

use crate::backup::archive::{Archive, BackupKey, BackupSettings};
use crate::node::Node;
use crate::node::settings::can_continue;
use crate::runtime::Runtime;
use crate::types::BackupPolicy;

/// `None` if the member cannot continue this backup.
pub(super) fn settings_for<R: Runtime>(node: &Node<R>, policy: &BackupPolicy) -> Option<BackupSettings> {
    let own = node.config().backup.clone().filter(|_| can_continue(&node.own_settings(), policy))?;
    let mut other_keys: Vec<_> = [own.key.clone()].into_iter().chain(own.other_keys.clone()).collect();
    let at = other_keys.iter().position(|key| key.as_ref().map(BackupKey::id) == policy.key)?;
    let key = other_keys.remove(at);
    Some(BackupSettings {
        key,
        other_keys,
        interval_ms: policy.interval_ms,
        retention_ms: policy.retention_ms,
        ..own
    })
}

pub(super) fn archive<R: Runtime>(settings: &BackupSettings) -> Archive {
    Archive::new::<R>(settings.store.clone(), settings.key.clone())
        .with_other_keys(settings.other_keys.clone())
}
