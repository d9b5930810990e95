//! A log file, which can begin anew when it is full. Names are those of the Go library lumberjack: `etcd.log` becomes
//! `etcd-2026-01-31T12-00-00.000.log`.

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::config::log::Rotation;
use crate::runtime::{FileSystem, Runtime, WallTime};

/// The form of the time in names. A `0` stands for any digit.
const TIME: &str = "0000-00-00T00-00-00.000";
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
        // As in etcd, where lumberjack keeps its files private.
        let mode = if rotation.is_some() { 0o600 } else { 0o644 };
        let (file, length) = host.append(path, mode)?;
        Ok(LogFile { host: host.clone(), path: path.to_owned(), rotation, file, length })
    }

    /// Gives the full file another name, begins a new one and removes old ones.
    fn begin_anew(&mut self, rotation: Rotation) -> io::Result<()> {
        let now = H::Runtime::wall_time().0;
        self.host.rename(&self.path, &self.full_path(&time(now)))?;
        *self = LogFile::open(&self.host, &self.path, self.rotation)?;
        let mut times = self.full_files()?;
        times.sort_unstable_by(|a, b| b.cmp(a));
        let oldest = if rotation.max_days == 0 {
            String::new()
        } else {
            time(now - i128::from(rotation.max_days) * DAY_NS)
        };
        let max_files = if rotation.max_files == 0 { usize::MAX } else { rotation.max_files };
        for (newer, time) in times.iter().enumerate() {
            if newer >= max_files || *time < oldest {
                self.host.remove_file(&self.full_path(time))?;
            }
        }
        Ok(())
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

    /// The times in the names of all full files.
    fn full_files(&self) -> io::Result<Vec<String>> {
        let (name, extension) = self.name();
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty());
        let mut times = Vec::new();
        for path in self.host.list(folder.unwrap_or(Path::new(".")))? {
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let time = file.strip_prefix(&name).and_then(|rest| rest.strip_suffix(&extension));
            times.extend(time.filter(|time| is_time(time)).map(str::to_owned));
        }
        Ok(times)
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
        let rotation = Rotation { max_bytes: 10, max_days: 30, max_files: 0 };
        let mut file = LogFile::open(&OsHost, &folder.join("etcd.log"), Some(rotation)).expect("opened");
        file.write_all(b"123456\n").expect("written");
        file.write_all(b"abcdef\n").expect("written");
        let read = |name: &str| fs::read_to_string(folder.join(name));
        assert_eq!(read("etcd.log").expect("there"), "abcdef\n");
        assert!(read(old[0]).is_err() && read(old[1]).is_ok() && read(old[2]).is_ok());
        let [full] = &file.full_files().expect("listed")[..] else { panic!("one full file") };
        assert_eq!(fs::read_to_string(file.full_path(full)).expect("there"), "123456\n");
        fs::remove_dir_all(&folder).expect("removed");
    }
}
