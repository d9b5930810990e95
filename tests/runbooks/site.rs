//! The machines of an operator: members as processes, a shell, and as much of `etcdctl` as the advice needs.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use etched_testkit::free_port;
use serde_json::{Value, json};

use crate::launch::{Process, initial_cluster, member_flags};
use crate::program::{TIMEOUT, TempDir};

const BINARY: &str = env!("CARGO_BIN_EXE_etched");

/// Members `m0`, `m1`, ... with the data directories `d0`, `d1`, ...
pub struct Site {
    /// Dropped before the folder that they write to.
    running: BTreeMap<usize, Process>,
    pub folder: TempDir,
    /// Of each member, and of one spare machine.
    pub peer_ports: Vec<u16>,
    client_ports: Vec<u16>,
    size: usize,
    /// Whether the usual flags list the members.
    pub has_initial_cluster: bool,
}

/// Polls `attempt` until it succeeds.
#[expect(clippy::disallowed_methods, reason = "real processes take real time")]
pub fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let begin = std::time::Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(begin.elapsed() < 2 * TIMEOUT, "{error}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// The command in single quotes that begins with `start`, after the words `after`.
pub fn command_in<'m>(message: &'m str, after: &str, start: &str) -> &'m str {
    let rest = message.split_once(after).map(|(_, rest)| rest);
    let command = rest.and_then(|rest| rest[rest.find(&format!("'{start}"))? + 1..].split('\'').next());
    command.unwrap_or_else(|| panic!("no {start:?} after {after:?} in {message}"))
}

impl Site {
    pub fn new(name: &str, size: usize) -> Site {
        let ports = || (0..=size).map(|_| free_port()).collect();
        // Commands in messages must survive the space.
        let folder = TempDir::new(&format!("runbook {name}"));
        Site {
            folder,
            peer_ports: ports(),
            client_ports: ports(),
            size,
            has_initial_cluster: true,
            running: BTreeMap::new(),
        }
    }

    /// A running cluster in which `key` has the value `kept`.
    pub fn serving(name: &str, size: usize, flags: &[&str]) -> Site {
        let mut site = Site::new(name, size);
        (0..size).for_each(|member| site.start(member, flags));
        site.put(0, "kept");
        site.assert_one_cluster("kept");
        site
    }

    /// A stopped cluster of one in which `key` has the value `kept`.
    pub fn stopped(name: &str, flags: &[&str]) -> Site {
        let mut site = Site::serving(name, 1, flags);
        site.kill(0);
        site
    }

    pub fn peer_url(&self, member: usize) -> String {
        format!("http://127.0.0.1:{}", self.peer_ports[member])
    }

    pub fn client_url(&self, member: usize) -> String {
        format!("http://127.0.0.1:{}", self.client_ports[member])
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.0.join(name)
    }

    /// The usual flags of a member.
    pub fn flags(&self, member: usize) -> Vec<String> {
        let data_dir = format!("d{member}");
        let mut flags =
            member_flags(member, data_dir.as_ref(), &self.client_url(member), &self.peer_url(member));
        flags.extend(
            self.has_initial_cluster.then(|| initial_cluster((0..self.size).map(|n| self.peer_url(n)))),
        );
        flags
    }

    /// Starts a member with its usual flags. Those in `more` win.
    pub fn start(&mut self, member: usize, more: &[&str]) {
        self.start_after("true", member, more);
    }

    /// As [`Site::start`], in a shell that runs `script` first.
    pub fn start_after(&mut self, script: &str, member: usize, more: &[&str]) {
        let script = format!("{script} && exec \"$0\" \"$@\" 2> m{member}.stderr");
        std::fs::write(self.path(&format!("m{member}.stderr")), "").expect("written");
        let mut command = Command::new("sh");
        command.args(["-c", &script, BINARY]).args(self.flags(member)).args(more);
        let child = Process::start(command.env_clear().current_dir(&self.folder.0));
        assert!(self.running.insert(member, child).is_none(), "m{member} runs already");
    }

    pub fn kill(&mut self, member: usize) {
        self.running.remove(&member).expect("it runs");
    }

    pub fn log(&self, member: usize) -> String {
        std::fs::read_to_string(self.path(&format!("m{member}.stderr"))).unwrap_or_default()
    }

    /// Waits until the member exits by itself. Returns its exit code and its last line.
    pub fn exit(&mut self, member: usize) -> (Option<i32>, String) {
        let status = eventually(|| {
            let status = self.running.get_mut(&member).expect("it ran").exit_status();
            status.ok_or_else(|| format!("m{member} still runs: {}", self.log(member)))
        });
        self.running.remove(&member);
        (status.code(), self.log(member).lines().last().unwrap_or_default().to_owned())
    }

    /// A start that must be refused with the words `expected`, and change nothing. Returns the message.
    pub fn refused(&mut self, member: usize, more: &[&str], expected: &str) -> String {
        let before = self.idle_files();
        self.start(member, more);
        let (code, message) = self.exit(member);
        assert!(code == Some(1) && message.contains(expected), "{code:?}, expected {expected:?}: {message}");
        assert_eq!(self.idle_files(), before, "the refused start has changed the disk: {message}");
        message
    }

    /// Everything but the logs and the usual directories of running members.
    pub fn idle_files(&self) -> BTreeMap<PathBuf, String> {
        let busy: Vec<PathBuf> = self.running.keys().map(|member| self.path(&format!("d{member}"))).collect();
        let (mut files, mut open) = (BTreeMap::new(), vec![self.folder.0.clone()]);
        while let Some(path) = open.pop() {
            if busy.contains(&path) || path.extension().is_some_and(|extension| extension == "stderr") {
                continue;
            }
            let content = if let Ok(target) = path.read_link() {
                target.display().to_string()
            } else if path.is_dir() {
                open.extend(path.read_dir().expect("a folder").map(|entry| entry.expect("a name").path()));
                String::new()
            } else {
                checksum(&path).to_string()
            };
            files.insert(path, content);
        }
        files
    }

    /// Runs `script` with `etched` on the path. Returns its output, or its errors.
    pub fn try_sh(&self, script: &str) -> Result<String, String> {
        let own = Path::new(BINARY).parent().expect("a folder").display();
        let path = format!("{own}:{}", std::env::var("PATH").unwrap_or_default());
        let output =
            Command::new("sh").args(["-ec", script]).env("PATH", path).current_dir(&self.folder.0).output();
        let output = output.expect("a shell");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    pub fn sh(&self, script: &str) -> String {
        self.try_sh(script).unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    /// Puts the files of `directory` where released builds keep them.
    pub fn make_released(&self, directory: &str) {
        self.sh(&format!(
            "cd {directory}; find . -maxdepth 1 -type l -delete; rm -rf .touch member/.touch member/log-id member/wal/owner.wal
             mv member/* .; rmdir member"
        ));
    }

    fn try_call(&self, member: usize, path: &str, request: &Value) -> Result<Value, String> {
        self.request(member, &format!("POST /v3/{path}"), &request.to_string())
    }

    /// `line` is the method and the target. Errors: any response but a successful one with JSON.
    pub fn request(&self, member: usize, line: &str, body: &str) -> Result<Value, String> {
        let exchange = || {
            let mut stream = TcpStream::connect(("127.0.0.1", self.client_ports[member]))?;
            stream.set_read_timeout(Some(Duration::from_secs(10)))?;
            write!(stream, "{line} HTTP/1.0\r\nhost: x\r\ncontent-length: {}\r\n\r\n{body}", body.len())?;
            let mut response = String::new();
            stream.read_to_string(&mut response).map(|_| response)
        };
        let response = exchange().map_err(|error: std::io::Error| error.to_string())?;
        let body = response
            .split_once("\r\n\r\n")
            .filter(|(head, _)| head.contains(" 200 ") || head.contains(" 201 "));
        body.and_then(|(_, body)| serde_json::from_str(body).ok()).ok_or(response)
    }

    /// The lines of JSON in the response to one request with more `headers`, whatever its status.
    pub fn stream(
        &self,
        member: usize,
        path: &str,
        headers: &str,
        body: &Value,
    ) -> impl Iterator<Item = Value> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.client_ports[member])).expect("it listens");
        stream.set_read_timeout(Some(Duration::from_secs(10))).expect("a socket");
        let length = body.to_string().len();
        write!(
            stream,
            "POST /v3/{path} HTTP/1.0\r\nhost: x\r\n{headers}content-length: {length}\r\n\r\n{body}"
        )
        .expect("sent");
        BufReader::new(stream)
            .lines()
            .map_while(Result::ok)
            .filter_map(|line| serde_json::from_str(&line).ok())
    }

    /// Repeats a request to the JSON gateway until it succeeds.
    pub fn call(&self, member: usize, path: &str, request: &Value) -> Value {
        eventually(|| {
            self.try_call(member, path, request).map_err(|error| {
                let log = self.log(member);
                assert!(
                    !log.contains("panicked") && !log.lines().any(|line| line.starts_with("etched: ")),
                    "{log}"
                );
                format!("{path}: {error}\n{log}")
            })
        })
    }

    pub fn put(&self, member: usize, value: &str) {
        self.etcdctl(member, &format!("etcdctl put key {value}"));
    }

    /// The value of `key`; empty if there is none.
    pub fn revision(&self, member: usize) -> i64 {
        let response = self.call(member, "kv/range", &json!({ "key": "AA==" }));
        response["header"]["revision"].as_str().and_then(|text| text.parse().ok()).expect("a revision")
    }

    pub fn get(&self, member: usize, key: &str) -> String {
        let response = self.call(member, "kv/range", &json!({ "key": BASE64_STANDARD.encode(key) }));
        let value = BASE64_STANDARD.decode(response["kvs"][0]["value"].as_str().unwrap_or_default());
        String::from_utf8(value.expect("base64")).expect("text")
    }

    fn members(&self, member: usize) -> Vec<Value> {
        let response = self.call(member, "cluster/member/list", &json!({ "linearizable": true }));
        response["members"].as_array().expect("members").clone()
    }

    /// The id of `other` in hexadecimal, as `member` lists it.
    pub fn id(&self, member: usize, other: usize) -> String {
        let listed =
            self.members(member).into_iter().find(|listed| listed["peerURLs"][0] == self.peer_url(other));
        let id = listed.and_then(|listed| listed["ID"].as_str()?.parse::<u64>().ok());
        format!("{:x}", id.expect("a member"))
    }

    /// Runs a command of `etcdctl` against `member`. For `member add`, returns the flag `--initial-cluster`.
    pub fn etcdctl(&self, member: usize, command: &str) -> String {
        // A change may take effect although its request fails.
        let change = |path: &str, request: Value, is_done: &dyn Fn(&[Value]) -> bool| {
            assert!(!is_done(&self.members(member)), "{command} is impossible");
            eventually(|| {
                let result = self.try_call(member, path, &request);
                Some(self.members(member))
                    .filter(|now| is_done(now))
                    .ok_or_else(|| format!("{command}: {result:?}"))
            })
        };
        match command.split(' ').collect::<Vec<_>>()[..] {
            ["etcdctl", "put", key, value] => {
                let [key, value] = [key, value].map(|text| BASE64_STANDARD.encode(text));
                self.call(member, "kv/put", &json!({ "key": key, "value": value }));
            }
            ["etcdctl", "member", "remove", id] => {
                let id = u64::from_str_radix(id, 16).expect("an id").to_string();
                change("cluster/member/remove", json!({ "ID": id }), &|now| {
                    now.iter().all(|it| it["ID"] != id)
                });
            }
            ["etcdctl", "member", "add", name, url, ref kind @ ..] => {
                let url = url.strip_prefix("--peer-urls=").expect("the URL");
                let request = json!({ "peerURLs": [url], "isLearner": kind == ["--learner"] });
                let now = change("cluster/member/add", request, &|now| {
                    now.iter().any(|it| it["peerURLs"][0] == url)
                });
                let entry = |it: &Value| {
                    format!(
                        "{}={}",
                        it["name"].as_str().unwrap_or(name),
                        it["peerURLs"][0].as_str().expect("a URL")
                    )
                };
                return format!("--initial-cluster={}", now.iter().map(entry).collect::<Vec<_>>().join(","));
            }
            _ => panic!("not a command of etcdctl: {command}"),
        }
        String::new()
    }

    /// Follows the advice to replace or add `member`, through member 0.
    pub fn rejoin(&mut self, member: usize, message: &str) {
        if message.contains("member remove") {
            self.etcdctl(0, command_in(message, "", "etcdctl member remove"));
        }
        let cluster = self.etcdctl(0, command_in(message, "", "etcdctl member add"));
        self.start(member, &[&cluster, "--initial-cluster-state=existing"]);
    }

    /// The running members are all of one cluster, in which `key` has `value`.
    pub fn assert_one_cluster(&self, value: &str) {
        let (first, mark) = (*self.running.keys().next().expect("a member"), free_port().to_string());
        self.etcdctl(first, &format!("etcdctl put mark {mark}"));
        for member in self.running.keys() {
            assert_eq!([self.get(*member, "key"), self.get(*member, "mark")], [value, &mark], "m{member}");
            assert_eq!(self.members(*member).len(), self.running.len(), "members of m{member}");
        }
    }

    /// Starts member 0 alone, expects `value`, and kills it.
    pub fn assert_serves(&mut self, more: &[&str], value: &str) {
        self.start(0, more);
        self.assert_one_cluster(value);
        self.kill(0);
    }

    /// Starts member 0 alone, gives `key` this value, and kills it.
    pub fn change(&mut self, more: &[&str], value: &str) {
        self.start(0, more);
        self.put(0, value);
        self.kill(0);
    }
}

/// Streams the file, because faulting in a buffer for a whole log segment would be most of a test's CPU time.
fn checksum(path: &Path) -> u32 {
    let mut file = std::fs::OpenOptions::new().read(true).open(path).expect("a file");
    let mut sum = crc32c::Crc32cWriter::new(std::io::sink());
    std::io::copy(&mut file, &mut sum).expect("readable");
    sum.crc32c()
}
