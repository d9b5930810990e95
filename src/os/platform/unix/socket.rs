//! Unix sockets. Their connections are held as TCP streams, whose reads and writes work on any stream socket.

use std::io;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt};

use tokio::net::{UnixListener, UnixStream};

/// Whether a listener needs `SO_REUSEADDR` to bind a port on which old connections linger.
pub const NEEDS_REUSE_ADDRESS: bool = true;

/// A listening socket, whose file is removed with it.
pub struct UnixSocket {
    listener: UnixListener,
    path: String,
    inode: u64,
}

impl UnixSocket {
    /// Replaces the socket of an earlier process, but no other kind of file.
    pub fn bind(path: &str) -> io::Result<UnixSocket> {
        if std::fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket()) {
            std::fs::remove_file(path)?;
        }
        let listener = UnixListener::bind(path)?;
        Ok(UnixSocket { listener, path: path.to_owned(), inode: std::fs::metadata(path)?.ino() })
    }

    pub async fn accept(&self) -> io::Result<TcpStream> {
        detach(self.listener.accept().await?.0)
    }
}

impl Drop for UnixSocket {
    fn drop(&mut self) {
        // Another process may have taken the path.
        if std::fs::metadata(&self.path).is_ok_and(|found| found.ino() == self.inode) {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

pub async fn dial_unix_socket(path: &str) -> io::Result<TcpStream> {
    detach(UnixStream::connect(path).await?)
}

fn detach(stream: UnixStream) -> io::Result<TcpStream> {
    Ok(OwnedFd::from(stream.into_std()?).into())
}
