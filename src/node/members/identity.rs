//! The member's identity. A new data directory gets it from the initial cluster. Later starts read it from the
//! directory, whatever the flags say, as in etcd.

use std::io;
use std::time::Duration;

use rand_chacha::rand_core::Rng;

use super::join::join;
use super::old_files;
use crate::node::advice::Damage;
use crate::node::{InitialMember, NodeConfig};
use crate::runtime::{Disk, File, OpenMode, Runtime, names_in, replace_file};
use crate::state::members::id;
use crate::store::checkpoint;
use crate::store::codec::CodecError;
use crate::store::codec::identity::{self, FILE, Identity};
use crate::transport::tls::SecureNet;
use crate::types::Member;
use crate::types::OpenError;

const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// The members of the initial cluster by id, and the cluster id (etcd:CL9).
fn initial_members(config: &NodeConfig) -> (Vec<Member>, u64) {
    let token = &config.initial_cluster_token;
    let member = |initial: &InitialMember| Member {
        id: id::member_id(&initial.peer_urls, token),
        peer_urls: initial.peer_urls.clone(),
        ..Member::default()
    };
    let mut members: Vec<Member> = config.initial_cluster.iter().map(member).collect();
    // In order, so that all members of a new cluster write the same first log entry.
    members.iter_mut().for_each(|member| member.peer_urls.sort());
    members.sort_by_key(|member| member.id);
    let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
    let cluster_id = id::cluster_id(&ids);
    (members, cluster_id)
}

/// Locks the data directory. Waits for a member that is just ending.
pub(in crate::node) async fn lock<R: Runtime>(disk: &R::Disk) -> Result<(), OpenError> {
    let path = disk.display();
    let deadline = R::now() + LOCK_TIMEOUT;
    loop {
        match disk.lock("LOCK").await {
            Ok(()) => return Ok(()),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                return Err(OpenError::Disk(format!("cannot lock data directory {path}: {error}")));
            }
            Err(_) if R::now() < deadline => R::sleep(LOCK_INTERVAL).await,
            Err(_) => {
                return Err(OpenError::Disk(format!(
                    "data directory {path} is in use by another process; stop the process or change --data-dir"
                )));
            }
        }
    }
}

/// The identity that the survey has found.
pub(in crate::node) async fn existing(disk: &impl Disk) -> Result<Identity, OpenError> {
    let identity = read(disk).await?.ok_or_else(|| Damage::of(disk.display()).no_identity())?;
    tracing::info!(
        member_id = format!("{:x}", identity.member_id),
        "the data directory is already initialized; the --initial-* flags are ignored"
    );
    Ok(identity)
}

/// Completes a [`hand_over`].
pub(in crate::node) async fn take_possession(disk: &impl Disk) -> Result<Identity, OpenError> {
    let path = disk.display();
    let mut identity = read(disk).await?.ok_or_else(|| Damage::of(&path).no_identity())?;
    let cleared = old_files::clear(disk, identity.member_id).await;
    cleared.map_err(|error| OpenError::Disk(format!("cannot move old files aside in {path}: {error}")))?;
    identity.has_old_files = false;
    write(disk, &identity).await.map(|()| identity)
}

/// Writes the identity of a member that joins or founds the cluster of its flags.
pub(in crate::node) async fn create_for<R: Runtime>(
    disk: &R::Disk,
    net: &SecureNet<R>,
    config: &NodeConfig,
) -> Result<Identity, OpenError> {
    let mut identity =
        if config.joins_existing_cluster { join::<R>(net, config).await? } else { bootstrap(config)? };
    create::<R>(disk, &mut identity).await.map(|()| identity)
}

/// Writes the identity of a new data directory, with a new id for the directory.
pub(in crate::node) async fn create<R: Runtime>(
    disk: &R::Disk,
    identity: &mut Identity,
) -> Result<(), OpenError> {
    identity.directory = new_directory::<R>();
    write(disk, identity).await
}

/// Gives the data directory to the member that replaces its old one. The next start moves the old files aside if
/// the member `has_data`, and removes them otherwise.
pub(in crate::node) async fn hand_over<R: Runtime>(
    disk: &R::Disk,
    mut identity: Identity,
    has_data: bool,
) -> Result<(), OpenError> {
    if has_data {
        old_files::mark_kept(disk, FILE, identity.member_id).await.map_err(|error| {
            OpenError::Disk(format!(
                "cannot create a folder for the old files in {}: {error}",
                disk.display()
            ))
        })?;
    }
    identity.directory = new_directory::<R>();
    identity.has_old_files = true;
    write(disk, &identity).await
}

/// Gives the data directory another id, so that the other members refuse its data as that of a lost member.
pub(in crate::node) async fn disown<R: Runtime>(disk: &R::Disk) -> Result<(), OpenError> {
    let Some(mut identity) = read(disk).await? else { return Ok(()) };
    identity.directory = new_directory::<R>();
    write(disk, &identity).await
}

/// A random id. 0 stands for an unknown directory.
fn new_directory<R: Runtime>() -> u64 {
    R::rng("data directory").next_u64().max(1)
}

async fn write<D: Disk>(disk: &D, identity: &Identity) -> Result<(), OpenError> {
    let written = replace_file(disk, FILE, identity::encode_current(identity)).await;
    written.map_err(|error| OpenError::Disk(format!("cannot write {}/{FILE}: {error}", disk.display())))
}

async fn stored(file: &impl File) -> io::Result<Vec<u8>> {
    let length = file.len().await?;
    file.read_at(0, usize::try_from(length).unwrap_or(usize::MAX).min(1 << 20)).await
}

/// Removes a member that has no data. Its identity goes last.
pub(in crate::node) async fn discard<D: Disk>(disk: &D) -> io::Result<()> {
    // A founder with this folder and no log counts as one that has lost its log.
    for name in names_in(disk, checkpoint::DIRECTORY).await? {
        remove_all(disk, &[&format!("{}/{name}", checkpoint::DIRECTORY)]).await?;
    }
    remove_all(disk, &[checkpoint::DIRECTORY]).await?;
    old_files::remove(disk).await?;
    remove_all(disk, &["contacts", FILE]).await
}

/// Removes those of `paths` that exist, durably and in this order.
async fn remove_all<D: Disk>(disk: &D, paths: &[&str]) -> io::Result<()> {
    for path in paths {
        match disk.remove(path).await {
            Ok(()) => disk.sync_dir(path.rsplit_once('/').map_or("", |(folder, _)| folder)).await?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The identity of a member of a new cluster.
pub(in crate::node) fn bootstrap(config: &NodeConfig) -> Result<Identity, OpenError> {
    let Some(own) = config.initial_cluster.iter().find(|initial| initial.name == config.name) else {
        return Err(OpenError::not_in_initial_cluster(&config.name));
    };
    let (members, cluster_id) = initial_members(config);
    let member_id = id::member_id(&own.peer_urls, &config.initial_cluster_token);
    Ok(Identity { member_id, cluster_id, directory: 0, is_founder: true, has_old_files: false, members })
}

/// The identity in the data directory. `None` if the directory is new.
pub(in crate::node) async fn read<D: Disk>(disk: &D) -> Result<Option<Identity>, OpenError> {
    decoded(disk).await?.transpose().map_err(|error| Damage::of(disk.display()).identity(&error))
}

/// As [`read`], and `None` for a damaged file, too.
pub(in crate::node) async fn read_if_intact<D: Disk>(disk: &D) -> Result<Option<Identity>, OpenError> {
    match decoded(disk).await? {
        Some(Err(error @ CodecError::Version { .. })) => Err(Damage::of(disk.display()).identity(&error)),
        decoded => Ok(decoded.and_then(Result::ok)),
    }
}

/// `None` without the file. Errors: it cannot be read.
pub(in crate::node) async fn decoded<D: Disk>(
    disk: &D,
) -> Result<Option<Result<Identity, CodecError>>, OpenError> {
    let path = disk.display();
    let file = match disk.open(FILE, OpenMode::Read).await {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(OpenError::Disk(format!("cannot open {path}/{FILE}: {error}"))),
    };
    let bytes = stored(&file)
        .await
        .map_err(|error| OpenError::Disk(format!("cannot read {path}/{FILE}: {error}")))?;
    Ok(Some(identity::decode(&bytes)))
}
