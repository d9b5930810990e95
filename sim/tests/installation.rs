//! A simulator that is installed in a folder of its own.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A folder with the binary, which is not where cargo built it and finds no git.
pub struct Installation(pub PathBuf);

impl Installation {
    pub fn new(name: &str) -> Installation {
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}-{}", std::process::id()));
        fs::create_dir_all(&folder).expect("created");
        fs::hard_link(env!("CARGO_BIN_EXE_etched-sim"), folder.join("etched-sim")).expect("linked");
        Installation(folder)
    }

    pub fn write(&self, file: &str, text: &str) {
        fs::write(self.0.join(file), text).expect("written");
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join(file)).expect(file)
    }

    /// The names in a folder, sorted.
    pub fn names(&self, folder: &str) -> Vec<String> {
        let entries = fs::read_dir(self.0.join(folder)).expect(folder).flatten();
        let mut names: Vec<String> = entries.map(|entry| entry.file_name().display().to_string()).collect();
        names.sort();
        names
    }

    pub fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new("etched-sim");
        command.args(arguments.split(' ')).current_dir(&self.0);
        command.env_clear().env("PATH", &self.0).env("TMPDIR", &self.0);
        command
    }

    /// Runs a command, and checks its exit code and parts of its output, which it returns.
    #[track_caller]
    pub fn expect(&self, arguments: &str, code: i32, parts: &[&str]) -> String {
        let output = self.command(arguments).output().expect("the simulator runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{arguments}: {text}");
        for part in parts {
            assert!(text.contains(part), "{arguments}: no {part:?} in {text}");
        }
        text
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
