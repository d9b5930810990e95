//! A log file, which can begin anew when it is full. Names are those of the Go library lumberjack: `etcd.log` becomes
//! `etcd-2026-01-31T12-00-00.000.log`, and with `.gz` once it is compressed.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::config::log::Rotation;
use crate::runtime::{BlockFile, FileSystem, Runtime, WallTime};

/// The form of the time in names. A `0` stands for any digit.
const TIME: &str = "0000-00-00T00-00-00.000";
const COMPRESSED: &str = "gz";
/// The log has the names of keys and users.
const PRIVATE: u32 = 0o600;
const DAY_NS: i128 = 86_400_000_000_000;

/// See the head of this file.
pub struct LogFile<H: FileSystem> {
    host: H,
    path: PathBuf,
    rotation: Option<Rotation>,
    file: H::Appender,
    length: u64,
}

impl<H: FileSystem> LogFile<H> {
    /// Opens the file to append to it. Creates it and its directory if they are missing.
    pub fn open(host: &H, path: &Path, rotation: Option<Rotation>) -> io::Result<Self> {
        path.parent().map_or(Ok(()), |folder| host.create_folder(folder, 0o777))?;
        let (file, length) = host.append(path, PRIVATE)?;
        Ok(LogFile { host: host.clone(), path: path.to_owned(), rotation, file, length })
    }

    /// Gives the full file another name, begins a new one and removes old ones.
    fn begin_anew(&mut self, rotation: Rotation) -> io::Result<()> {
        let now = H::Runtime::wall_time().0;
        self.host.rename(&self.path, &self.full_path(&time(now)))?;
        *self = LogFile::open(&self.host, &self.path, self.rotation)?;
        let files = self.full_files()?;
        let oldest = if rotation.max_days == 0 {
            String::new()
        } else {
            time(now - i128::from(rotation.max_days) * DAY_NS)
        };
        let max_files = if rotation.max_files == 0 { usize::MAX } else { rotation.max_files };
        for (newer, (time, paths)) in files.iter().rev().enumerate() {
            if newer >= max_files || *time < oldest {
                paths.iter().try_for_each(|path| self.host.remove_file(path))?;
            } else if rotation.compresses && paths.contains(&self.full_path(time)) {
                self.compress(&self.full_path(time))?;
            }
        }
        Ok(())
    }

    /// Replaces a full file by a compressed one, and what an interrupted attempt has left.
    fn compress(&self, path: &Path) -> io::Result<()> {
        let (full, compressed) = (self.host.open_file(path)?, path.with_added_extension(COMPRESSED));
        let _ = self.host.remove_file(&compressed);
        let mut encoder = GzEncoder::new(self.host.append(&compressed, PRIVATE)?.0, Compression::fast());
        let (length, mut buffer) = (full.len()?, vec![0; 64 * 1024]);
        for offset in (0..length).step_by(buffer.len()) {
            buffer.truncate(usize::try_from(length - offset).unwrap_or(usize::MAX));
            full.read_exact_at(offset, &mut buffer)?;
            encoder.write_all(&buffer)?;
        }
        encoder.finish()?.flush()?;
        self.host.remove_file(path)
    }

    /// Name and extension of the file, with the characters that stand around the time.
    fn name(&self) -> (String, String) {
        let text = |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
        let extension = text(self.path.extension());
        let dot = if extension.is_empty() { "" } else { "." };
        (format!("{}-", text(self.path.file_stem())), format!("{dot}{extension}"))
    }

    fn full_path(&self, time: &str) -> PathBuf {
        let (name, extension) = self.name();
        self.path.with_file_name(format!("{name}{time}{extension}"))
    }

    /// All full files, compressed or not, by the time in their names.
    fn full_files(&self) -> io::Result<BTreeMap<String, Vec<PathBuf>>> {
        let (name, extension) = self.name();
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let mut files = BTreeMap::<_, Vec<_>>::new();
        for path in self.host.list(folder.unwrap_or(Path::new(".")))? {
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let parts = file.strip_prefix(&name).and_then(|rest| rest.split_at_checked(TIME.len()));
            let Some((time, end)) = parts.filter(|(time, _)| is_time(time)) else { continue };
            if end == extension || end == format!("{extension}.{COMPRESSED}") {
                files.entry(time.to_owned()).or_default().push(self.path.with_file_name(&*file));
            }
        }
        Ok(files)
    }
}

impl<H: FileSystem> Write for LogFile<H> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let length = self.length + line.len() as u64;
        if let Some(rotation) =
            self.rotation.filter(|rotation| self.length > 0 && length > rotation.max_bytes)
        {
            // After an error the log goes on in the file that is open.
            let _ = self.begin_anew(rotation);
        }
        self.file.write_all(line)?;
        self.length += line.len() as u64;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn time(nanos: i128) -> String {
    WallTime(nanos).to_string()[..TIME.len()].replace(':', "-")
}

fn is_time(text: &str) -> bool {
    let fits = |(own, form): (char, char)| if form == '0' { own.is_ascii_digit() } else { own == form };
    text.len() == TIME.len() && text.chars().zip(TIME.chars()).all(fits)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::os::OsHost;

    #[test]
    fn a_full_file_is_renamed_and_old_ones_are_removed() {
        let folder = std::env::temp_dir().join(format!("etched-{}-log-rotation", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("a temporary directory");
        let old = ["etcd-2020-01-31T12-00-00.000.log", "etcd-other.log", "etcd-2020-01-31T12-00-00.000.txt"];
        for name in old {
            fs::write(folder.join(name), "x").expect("written");
        }
        let rotation = Rotation { max_bytes: 10, max_days: 30, max_files: 0, compresses: false };
        let mut file = LogFile::open(&OsHost, &folder.join("etcd.log"), Some(rotation)).expect("opened");
        file.write_all(b"123456\n").expect("written");
        file.write_all(b"abcdef\n").expect("written");
        let read = |name: &str| fs::read_to_string(folder.join(name));
        assert_eq!(read("etcd.log").expect("there"), "abcdef\n");
        assert!(read(old[0]).is_err() && read(old[1]).is_ok() && read(old[2]).is_ok());
        let full_files = |file: &LogFile<OsHost>| {
            Vec::from_iter(file.full_files().expect("listed").into_values().flatten())
        };
        let [full] = &full_files(&file)[..] else { panic!("one full file") };
        assert_eq!(fs::read_to_string(full).expect("there"), "123456\n");

        fs::write(folder.join("etcd-2020-02-01T12-00-00.000.log.gz"), "x").expect("written");
        file.rotation = Some(Rotation { max_files: 1, compresses: true, ..rotation });
        file.write_all(b"ghijkl\n").expect("written");
        let [full] = &full_files(&file)[..] else { panic!("one full file") };
        let compressed = fs::read(full).expect("there");
        assert_eq!(
            io::read_to_string(flate2::read::GzDecoder::new(&compressed[..])).expect("gzip"),
            "abcdef\n"
        );
        fs::remove_dir_all(&folder).expect("removed");
    }
}
