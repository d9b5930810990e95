//! The production runtime on the real operating system.

use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::AsyncReadExt;

use super::*;
use crate::runtime::channel::{mpsc, watch};
use crate::runtime::{BlockFile, Disk, File, Listener, Net, OpenMode, Overlay, Stream};

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}

fn directory(name: &str) -> std::path::PathBuf {
    let path = std::env::temp_dir().join(format!("etched-os-{}-{name}", std::process::id()));
    let _ = std::fs::remove_dir_all(&path);
    path
}

#[test]
fn files_keep_their_data() {
    block_on(async {
        let path = directory("files");
        let disk = OsDisk::open(&path, true).expect("open");
        disk.create_dir("sub").await.expect("create");
        let sub = disk.subdirectory("sub");
        let file = sub.open("a", OpenMode::CreateNew).await.expect("create");
        file.set_len(8192).await.expect("allocate");
        file.write_sync(4, b"hello".to_vec()).await.expect("write");
        sub.sync_dir("").await.expect("sync");
        assert_eq!(file.len().await.expect("length"), 8192);
        assert_eq!(file.read_at(4, 5).await.expect("read"), b"hello");
        assert_eq!(file.read_at(8190, 10).await.expect("read").len(), 2);
        sub.rename("a", "b").await.expect("rename");
        assert_eq!(disk.list("sub").await.expect("list"), ["b"]);
        let block = sub.block_file("b", OpenMode::Write).expect("open");
        let mut buffer = [0; 5];
        block.read_exact_at(4, &mut buffer).expect("read");
        assert_eq!(&buffer, b"hello");
        sub.remove("b").await.expect("remove");
        let missing = sub.open("b", OpenMode::Read).await.map(|_| ()).expect_err("gone");
        assert_eq!(missing.kind(), std::io::ErrorKind::NotFound);
        let _ = std::fs::remove_dir_all(path);
    });
}

#[test]
fn a_timer_does_not_end_before_the_clock_shows_its_deadline() {
    block_on(async {
        for n in 1..20 {
            let deadline = OsRuntime::now() + Duration::from_micros(n * 137);
            OsRuntime::sleep_until(deadline).await;
            assert!(OsRuntime::now() >= deadline);
        }
    });
}

#[test]
fn missing_parent_directories_are_created() {
    let top = directory("parents");
    for _ in 0..2 {
        let disk = OsDisk::open(&top.join("a/b"), true).expect("open");
        assert_eq!(block_on(disk.list("")).expect("list"), Vec::<String>::new());
    }
    std::fs::write(top.join("a/c"), "").expect("a file");
    let refused = OsDisk::open(&top.join("a/c/d"), true).map(drop).expect_err("a file is in the way");
    assert_eq!(refused.kind(), std::io::ErrorKind::NotADirectory);
    let _ = std::fs::remove_dir_all(top);
}

#[test]
fn zeros_written_ahead_never_overwrite_data() {
    block_on(async {
        const LENGTH: usize = 3_000_000;
        let disk = OsDisk::open(&directory("zeros"), true).expect("open");
        let file = disk.open("a", OpenMode::Create).await.expect("create");
        file.write_sync(0, vec![1; 5000]).await.expect("write");
        file.set_len(LENGTH as u64).await.expect("allocate");
        let mut model = vec![0; LENGTH];
        model[..5000].fill(1);
        // Forward, over earlier data, after a gap, up to the end, and backward.
        let writes = [(4000, 3000), (7000, 100), (6000, 2), (2_000_000, 10), (1_500_000, 600_000)];
        for (number, (offset, length)) in
            writes.into_iter().chain([(LENGTH - 7, 7), (7100, 1), (2_900_000, 50_000)]).enumerate()
        {
            let byte = number as u8 + 2;
            model[offset..offset + length].fill(byte);
            file.write_sync(offset as u64, vec![byte; length]).await.expect("write");
            assert!(file.read_at(0, LENGTH + 1).await.expect("read") == model, "after write {number}");
        }
        drop(file);
        let again = disk.open("a", OpenMode::Write).await.expect("open");
        again.set_len(LENGTH as u64 + 9).await.expect("allocate");
        again.write_sync(8000, vec![99; 10]).await.expect("write");
        model[8000..8010].fill(99);
        model.resize(LENGTH + 9, 0);
        assert!(again.read_at(0, LENGTH + 9).await.expect("read") == model);
    });
}

#[test]
fn paths_stay_inside_and_locks_exclude() {
    block_on(async {
        let path = directory("locks");
        let disk = OsDisk::open(&path, true).expect("open");
        for bad in ["../x", "/etc/passwd", "a/../../x"] {
            let error = disk.open(bad, OpenMode::Read).await.map(|_| ()).expect_err("refused");
            assert_eq!(error.kind(), std::io::ErrorKind::InvalidInput, "{bad}");
        }
        disk.lock("LOCK").await.expect("first");
        let second = OsDisk::open(&path, true).expect("open");
        let error = second.lock("LOCK").await.expect_err("held");
        assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock);
        let _ = std::fs::remove_dir_all(path);
    });
}

#[test]
fn a_connection_that_always_has_data_lets_other_tasks_run() {
    const READ_BYTES: usize = 32 * 1024;
    block_on(async {
        let mut listener = OsNet.listen("127.0.0.1:0").await.expect("listens");
        let mut sender = std::net::TcpStream::connect(listener.local_address()).expect("connects");
        sender.set_nodelay(true).expect("set");
        let mut receiver = listener.accept().await.expect("accepts");
        let (mut buffer, turns) = (vec![0; READ_BYTES], std::sync::Arc::new(AtomicUsize::new(0)));
        let counted = turns.clone();
        let _other = OsRuntime::spawn("other", async move {
            loop {
                counted.fetch_add(1, Ordering::Relaxed);
                crate::runtime::yield_to_io::<OsRuntime>().await;
            }
        });
        // With a spare byte in the socket no read is short, so only a limit can end the turn.
        sender.write_all(&[0]).expect("sent");
        let mut turn_of_read = Vec::new();
        for _ in 0..4 * net::TURN_BYTES / READ_BYTES {
            sender.write_all(&buffer).expect("sent");
            receiver.read_exact(&mut buffer).await.expect("received");
            turn_of_read.push(turns.load(Ordering::Relaxed));
        }
        let most_reads = turn_of_read.chunk_by(|a, b| a == b).map(<[usize]>::len).max().expect("some reads");
        assert!(most_reads * READ_BYTES <= net::TURN_BYTES, "{most_reads} reads in one turn");
    });
}

#[test]
fn sleeps_and_tasks_complete() {
    block_on(async {
        let before = OsRuntime::now();
        OsRuntime::sleep(Duration::from_millis(5)).await;
        assert!(OsRuntime::now() - before >= Duration::from_millis(5));
        assert_eq!(OsRuntime::spawn("one", async { 1 }).await, Ok(1));
        assert_eq!(OsRuntime::spawn_blocking("two", || 2).await, Ok(2));
        let aborted = OsRuntime::spawn("three", std::future::pending::<()>());
        drop(aborted);
    });
}

#[test]
fn an_overlay_reads_its_writes_and_leaves_the_file_unchanged() {
    use rand_chacha::rand_core::{Rng, SeedableRng};
    let path = directory("overlay");
    let mut model: Vec<u8> = (0..20_000_u32).map(|n| n as u8 | 1).collect();
    std::fs::write(&path, &model).expect("write");
    let before = model.clone();
    let overlay = read_only::ReadOnlyFile::open(&path).and_then(Overlay::new).expect("open");
    let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(7);
    for round in 0..2000 {
        let (at, length) = ((rng.next_u32() % 24_000) as usize, (rng.next_u32() % 9000) as usize);
        if round % 5 == 0 {
            overlay.set_len(at as u64).expect("resize");
            model.resize(at, 0);
        } else {
            let data = vec![rng.next_u32() as u8; length];
            overlay.write_all_at(at as u64, &data).expect("write");
            model.resize(model.len().max(at + length), 0);
            model[at..at + length].copy_from_slice(&data);
        }
        let mut shown = vec![0; model.len()];
        assert_eq!(overlay.len().expect("length"), model.len() as u64);
        overlay.read_exact_at(0, &mut shown).expect("read");
        assert!(shown == model, "after {round} changes");
        assert!(overlay.read_exact_at(1, &mut shown).is_err() || shown.is_empty());
    }
    assert!(std::fs::read(&path).expect("read") == before);
    let _ = std::fs::remove_file(path);
}

/// Sends each of the `rounds` values received from `from` to `to`.
fn forward(rounds: u64, mut from: watch::Receiver<u64>, to: &watch::Sender<u64>) {
    block_on(async {
        for round in 1..=rounds {
            from.wait_for(|seen| *seen == round).await.expect("the sender lives");
            let _ = to.send(round);
        }
    });
}

#[test]
fn a_watch_channel_between_threads_loses_no_wake_up() {
    const ROUNDS: u64 = 50_000;
    let (ping, pings) = watch::channel(0);
    let (pong, mut pongs) = watch::channel(0);
    let (done, ended) = std::sync::mpsc::channel();
    #[expect(clippy::disallowed_methods, reason = "the test needs two threads")]
    std::thread::spawn(move || forward(ROUNDS, pings, &pong));
    #[expect(clippy::disallowed_methods, reason = "the test needs two threads")]
    std::thread::spawn(move || {
        block_on(async {
            for round in 1..=ROUNDS {
                let _ = ping.send(round);
                pongs.wait_for(|seen| *seen == round).await.expect("the sender lives");
            }
        });
        let _ = done.send(());
    });
    ended.recv_timeout(Duration::from_secs(60)).expect("a thread missed a value");
}

#[test]
fn connection_threads_share_a_socket_evenly() {
    block_on(async {
        let threads = ConnectionThreads::start(2).expect("start");
        let listener = OsNet.listen("127.0.0.1:0").await.expect("listen");
        let address = listener.local_address();
        let (report, mut served) = mpsc::channel(8);
        let shares = listener.share(&threads).expect("share");
        let serving: Vec<_> = (0..2)
            .zip(shares)
            .map(|(thread, mut share)| {
                let report = report.clone();
                threads.spawn(thread, async move {
                    let mut streams = Vec::new();
                    loop {
                        streams.push(share.accept().await.expect("accept"));
                        let name = std::thread::current().name().map(str::to_owned);
                        report.send((thread, name)).await.expect("the test waits");
                    }
                })
            })
            .collect();
        let mut clients = Vec::new();
        let mut counts = [0, 0];
        for _ in 0..8 {
            clients.push(OsNet.dial(&address).await.expect("dial"));
            let (thread, name) = served.recv().await.expect("a connection is served");
            assert_eq!(name, Some(format!("connections-{}", thread + 1)));
            counts[thread] += 1;
        }
        assert_eq!(counts, [4, 4]);
        drop(serving);
    });
}

#[cfg(target_os = "linux")]
#[test]
fn a_link_local_address_may_name_its_interface() {
    assert_eq!(block_on(OsNet.resolve("[fe80::1%lo]:2380")).expect("an address"), ["[fe80::1%1]:2380"]);
}

/// Listens on a name that resolves to `addresses`.
async fn listen_on(addresses: [&str; 2]) -> io::Result<OsListener> {
    sockets::Sockets::bind(addresses.iter().map(|address| address.parse().expect("an address")).collect())
        .await
        .map(OsListener::whole)
}

#[test]
fn a_name_with_both_families_is_served_on_both() {
    for count in [0, 1] {
        block_on(async {
            let has_ipv6 = OsNet.listen("[::1]:0").await.is_ok();
            let threads = ConnectionThreads::start(count).expect("start");
            let listener = listen_on(["[::1]:0", "127.0.0.1:0"]).await.expect("listen");
            let address = listener.local_address();
            let port = address.strip_prefix("127.0.0.1:").expect("IPv4 comes first");
            let mut share = listener.share(&threads).expect("share").remove(0);
            for (host, seen) in [("127.0.0.1", "127.0.0.1"), ("[::1]", "[::1]"), ("localhost", "127.0.0.1")] {
                if has_ipv6 || host != "[::1]" {
                    let _client = OsNet.dial(&format!("{host}:{port}")).await.expect(host);
                    assert!(share.accept().await.expect("accept").peer_address().starts_with(seen), "{host}");
                }
            }
        });
    }
}

#[test]
fn a_name_needs_its_ipv4_address_but_not_its_ipv6_address() {
    block_on(async {
        // A link-local address without an interface cannot be bound, like ::1 on a machine without IPv6.
        let first = listen_on(["[fe80::1]:0", "127.0.0.1:0"]).await.expect("listen");
        let taken = first.local_address();
        let second = listen_on([&taken.replace("127.0.0.1", "[::1]"), &taken]).await;
        assert_eq!(second.err().map(|error| error.kind()), Some(io::ErrorKind::AddrInUse));
    });
}
