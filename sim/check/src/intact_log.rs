//! `raft:log-stays-intact`: no process changes a batch of the log that it found intact or has synced. A repair of the
//! tail rewrites sectors that such batches share. If it damages them for a moment only, no other check notices, unless
//! a second crash happens to fall into that moment.

use std::collections::BTreeMap;

use super::disk_log::{batches_from, first_difference, generation};
use super::violation::{Checked, violation};

/// The intact batches of one process, by the path of their segment.
#[derive(Debug, Default)]
pub struct IntactLog(BTreeMap<String, Vec<u8>>);

impl IntactLog {
    /// The file `path` of `node` has the durable bytes `image` now. Other files than segments are ignored.
    pub fn synced(&mut self, node: u32, path: &str, image: &[u8]) -> Checked {
        let Some(generation) = generation(path) else { return Ok(()) };
        let intact = self.0.entry(path.to_owned()).or_default();
        if let Some(offset) = first_difference(intact, image) {
            violation!(
                "raft:log-stays-intact",
                "n{node} has overwritten intact batches in {path} at offset {offset}"
            );
        }
        intact.extend(batches_from(generation, image, intact.len()));
        Ok(())
    }

    /// A later file with this path is another one, as after the replacement of a member.
    pub fn removed(&mut self, path: &str) {
        self.0.remove(path);
    }

    /// The same for a segment that has moved to `path` in another folder.
    pub fn moved(&mut self, path: &str) {
        self.0.retain(|old, _| generation(old) != generation(path));
    }
}

#[test]
fn a_rewrite_of_the_tail_must_keep_its_neighbours() {
    use super::disk_log::tests::{Segment, entry};

    let (mut log, mut segment) = (IntactLog::default(), Segment::new(1));
    segment.batch(&[entry(1, 0, &[7; 600])]);
    let intact_bytes = segment.bytes.len();
    segment.bytes.extend(b"a torn batch");
    assert_eq!(log.synced(1, &segment.path(), &segment.file()), Ok(()));
    segment.bytes.truncate(intact_bytes);
    segment.batch(&[entry(1, 1, b"b")]);
    assert_eq!(log.synced(1, &segment.path(), &segment.file()), Ok(()));
    segment.bytes[504..].fill(0);
    let violation = log.synced(1, &segment.path(), &segment.file()).expect_err("damaged");
    assert!(violation.message.ends_with("at offset 512"), "{violation:?}");
    log.removed(&segment.path());
    assert_eq!(log.synced(1, &segment.path(), &segment.file()), Ok(()));
}
