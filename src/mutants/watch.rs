//! Mutants of the watch hub.

use super::shared_event::Parcel;
use super::watcher::Place;
use super::{History, Hub};

/// `SnapshotLowersFutureStart`: a watcher with a start revision in the future starts at once.
pub(super) fn start_now<H: History>(hub: &mut Hub<H>, published: i64) {
    let revision = hub.history.revision();
    for (_, watcher) in hub.watchers.iter_mut() {
        if watcher.place == Place::Synced && watcher.spec.start_revision > revision {
            watcher.next = published + 1;
        }
    }
}

/// `SnapshotRewindsWatchers`: synced watchers start again at their start revisions.
pub(super) fn restart<H: History>(hub: &mut Hub<H>) {
    let synced =
        hub.watchers.iter().filter(|(_, it)| it.place == Place::Synced && it.spec.start_revision > 0);
    let starts: Vec<(usize, i64)> = synced.map(|(number, it)| (number, it.spec.start_revision)).collect();
    for (number, start) in starts {
        hub.park(number, start);
    }
}

/// `EventPublishedTwice`: every 16th revision has each event twice.
pub(super) fn duplicate(mut parcel: Parcel, revision: i64) -> Parcel {
    if revision % 16 == 0 {
        let copy = parcel.events.clone();
        parcel.events.append(copy.as_slice());
    }
    parcel
}
