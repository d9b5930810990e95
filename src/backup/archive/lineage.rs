//! Whose backup this is. A cluster that starts anew, or from an old copy of its disks, has the same id and writes entries
//! with the same terms and indexes. Only the content tells the histories apart.

use std::io;

use futures_util::{StreamExt, stream};

use super::base::read_meta;
use super::chain::{Piece, pieces_of};
use super::names::History;
use super::objects::{Archive, End, is_unusable};
use super::replay::payload_bytes;
use crate::store::codec::command_of;
use crate::store::codec::log::piece::LogPiece;
use crate::types::{Command, LogEntry, Member};

/// Bounds of the log that is read from the end of a backup.
const LAST_PIECES: usize = 16;
const LAST_BYTES: u64 = 4 * 1024 * 1024;
const READS: usize = 4;
/// Sections that are searched for it, and for a base.
const LAST_SECTIONS: usize = 3;

/// What shows whose backup it is. Damaged objects are left out.
#[derive(Default)]
pub(crate) struct Lineage {
    /// The last pieces of the log, newest first.
    pub pieces: Vec<LogPiece>,
    /// Members that the backup knows.
    pub members: Vec<Member>,
}

/// Whether the members that have started in both lists all have other data directories.
pub(crate) fn have_other_directories(these: &[Member], those: &[Member]) -> bool {
    let started = |members: &[Member], id| {
        members.iter().find(|it| it.id == id && it.directory != 0).map(|it| it.directory)
    };
    let mut pairs = these.iter().filter_map(|it| started(these, it.id).zip(started(those, it.id))).peekable();
    pairs.peek().is_some() && pairs.all(|(this, that)| this != that)
}

impl Lineage {
    /// Reads the lineage of the history with this `end`.
    pub async fn read(archive: &Archive, End { history, .. }: End) -> io::Result<Lineage> {
        let (mut lineage, mut pieces) = (Lineage::default(), Vec::new());
        let (mut sections, mut first) = (archive.sections(history).await?, Vec::new());
        for section in sections.split_off(sections.len().saturating_sub(LAST_SECTIONS)).into_iter().rev() {
            if pieces.len() < LAST_PIECES || lineage.members.is_empty() {
                first = pieces_of(section, &archive.objects(history, section).await?);
                pieces.extend_from_slice(&first);
            }
            if lineage.members.is_empty() {
                lineage.members =
                    read_meta(archive, history, section).await?.map_or(Vec::new(), |it| it.members);
            }
        }
        // The first base of a cluster may be older than the start of its members.
        if lineage.members.iter().all(|member| member.directory == 0) {
            let first = read_pieces(archive, history, first).await?;
            lineage.members = first.iter().flat_map(|piece| &piece.entries).filter_map(published).collect();
        }
        pieces.sort_by_key(|piece| std::cmp::Reverse(piece.last));
        lineage.pieces = read_pieces(archive, history, pieces).await?;
        Ok(lineage)
    }
}

fn published(entry: &LogEntry) -> Option<Member> {
    match command_of(&entry.payload).ok()??.command {
        Command::Publish(member) => Some(member),
        _ => None,
    }
}

/// The first few of `pieces`.
async fn read_pieces(
    archive: &Archive,
    history: History,
    mut pieces: Vec<Piece>,
) -> io::Result<Vec<LogPiece>> {
    pieces.truncate(LAST_PIECES);
    let read = |piece: Piece| archive.read_piece(history, piece.section, piece.object());
    let mut pieces = stream::iter(pieces).map(read).buffered(READS);
    let (mut found, mut bytes) = (Vec::new(), 0);
    while bytes < LAST_BYTES
        && let Some(piece) = pieces.next().await
    {
        match piece {
            Ok(piece) => {
                bytes += piece.entries.iter().map(payload_bytes).sum::<u64>();
                found.push(piece);
            }
            Err(error) if is_unusable(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
