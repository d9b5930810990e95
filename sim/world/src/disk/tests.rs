//! Handles of ended processes, failed syncs, the end of a fault.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::{BlockFile, Disk, File, OpenMode, Runtime};

use super::DiskFaults;
use super::handles::SimFile;
use crate::rng::Latency;
use crate::{NodeId, SimRuntime, World, WorldConfig, isolated};

/// A process writes and is killed. The next process writes ten times, while the first one's handle is used
/// `late` times. Returns the times of the ten writes, the file's content and the trace hash.
fn two_processes(late: u32) -> (Vec<u64>, Vec<u8>, u128) {
    let world = World::new(7, WorldConfig::default());
    let node = world.add_node("n1");
    let main = world.clone();
    let (times, content) = world.run(async move { drive(&main, node, late).await });
    (times, content, world.trace_hash())
}

async fn drive(world: &World, node: NodeId, late: u32) -> (Vec<u64>, Vec<u8>) {
    let kept: Arc<Mutex<Option<SimFile>>> = Arc::default();
    let (keeper, files) = (kept.clone(), world.clone());
    world.start(node, async move {
        let disk = files.disk_of(node);
        let file = disk.open("f", OpenMode::Create).await.expect("a file");
        disk.sync_dir("").await.expect("its name");
        file.write_sync(0, b"first".to_vec()).await.expect("written");
        *keeper.lock().unwrap() = Some(file);
        SimRuntime::sleep(Duration::from_secs(9)).await;
    });
    world.sleep(Duration::from_secs(1)).await;
    world.kill(node);
    let done: Arc<Mutex<Vec<u64>>> = Arc::default();
    let (times, files) = (done.clone(), world.clone());
    world.start(node, async move {
        let file = files.disk_of(node).open("f", OpenMode::Write).await.expect("the file");
        for _ in 0..10 {
            file.write_sync(0, b"later".to_vec()).await.expect("written");
            times.lock().unwrap().push(files.now_ns());
        }
        SimRuntime::sleep(Duration::from_secs(9)).await;
    });
    let old = kept.lock().unwrap().take().expect("kept");
    for _ in 0..late {
        let refused = old.write_sync(0, b"ghost".to_vec()).await.expect_err("its process has ended");
        assert_eq!(refused.to_string(), "the process that opened it has ended");
    }
    world.sleep(Duration::from_secs(1)).await;
    let times = done.lock().unwrap().clone();
    (times, world.disk(node).synced_image("f").expect("synced"))
}

#[test]
fn handles_of_an_ended_process_have_no_effect() {
    let quiet = isolated(|| two_processes(0));
    let (times, content, _) = &quiet;
    assert_eq!((times.len(), &content[..5]), (10, &b"later"[..]));
    assert_eq!(isolated(|| two_processes(25)), quiet);
}

/// Whether reads return all bytes, whether all bytes are durable, and the files at risk.
type FileStatus = (bool, bool, Vec<String>);

/// The status of a file after a failed sync, after a second sync, and after the bytes were written and
/// synced again.
async fn after_a_failed_sync(world: &World, node: NodeId) -> Vec<FileStatus> {
    let seen: Arc<Mutex<Vec<FileStatus>>> = Arc::default();
    let (statuses, files) = (seen.clone(), world.clone());
    world.start(node, async move {
        let (disk, control) = (files.disk_of(node), files.disk(node));
        let text = [7; 64 * 512];
        let file = disk.open("f", OpenMode::Create).await.expect("a file");
        let note_status = async || {
            let readable = file.read_at(0, text.len()).await.expect("read") == text;
            let durable = control.synced_image("f").is_some_and(|image| image == text);
            statuses.lock().unwrap().push((readable, durable, control.at_risk()));
        };
        let sync_error_ppm = 1_000_000;
        control.set_faults(DiskFaults { sync_error_ppm, ..DiskFaults::default() });
        file.write_sync(0, text.to_vec()).await.expect_err("the sync fails");
        control.set_faults(DiskFaults::default());
        note_status().await;
        disk.sync_dir("").await.expect("its name");
        file.write_sync(0, Vec::new()).await.expect("synced");
        note_status().await;
        file.write_sync(0, text.to_vec()).await.expect("written again");
        note_status().await;
        SimRuntime::sleep(Duration::from_secs(9)).await;
    });
    world.sleep(Duration::from_secs(1)).await;
    seen.lock().unwrap().clone()
}

#[test]
fn a_later_sync_does_not_write_what_a_failed_one_lost() {
    let seen = isolated(|| {
        let world = World::new(7, WorldConfig::default());
        let node = world.add_node("n1");
        let main = world.clone();
        world.run(async move { after_a_failed_sync(&main, node).await })
    });
    let at_risk = vec!["f".to_string()];
    assert_eq!(seen, [(true, false, at_risk.clone()), (true, false, at_risk), (true, true, vec![])]);
}

#[test]
fn blocking_work_is_slow_only_until_the_fault_ends() {
    const MS: u64 = 1_000_000;
    let took_ns = isolated(|| {
        let world = World::new(7, WorldConfig::default());
        let (node, main, files) = (world.add_node("n1"), world.clone(), world.clone());
        let (sender, took_ns) = etched::runtime::channel::oneshot::channel();
        world.run(async move {
            main.start(node, async move {
                let file = files.disk_of(node).block_file("f", OpenMode::Create).expect("a file");
                let (began_ns, operation) = (files.now_ns(), Latency::uniform_us(10_000, 10_000));
                files.disk(node).set_faults(DiskFaults { operation, ..DiskFaults::default() });
                files.disk(node).end_delays_at(began_ns + 35 * MS);
                let write = move || (0..100).try_for_each(|at| file.write_all_at(at, b"x"));
                SimRuntime::spawn_blocking("writes", write).await.expect("no panic").expect("written");
                sender.send(files.now_ns() - began_ns).expect("the test waits");
                SimRuntime::sleep(Duration::from_secs(9)).await;
            });
            took_ns.await.expect("the work ends")
        })
    });
    assert!((40 * MS..46 * MS).contains(&took_ns), "four writes are slow, but all took {took_ns} ns");
}

#[test]
fn a_lock_ends_with_the_last_handle_of_its_folder() {
    let is_free = isolated(|| {
        let world = World::new(7, WorldConfig::default());
        let (node, main, files) = (world.add_node("n1"), world.clone(), world.clone());
        let seen: Arc<Mutex<Vec<bool>>> = Arc::default();
        let notes = seen.clone();
        world.run(async move {
            main.start(node, async move {
                let is_free = || files.disk_of(node).lock_path("LOCK").expect("the file").is_some();
                let disk = files.disk_of(node);
                disk.lock("LOCK").await.expect("the lock");
                let inner = disk.subdirectory("inner");
                drop(disk);
                let with_inner = is_free();
                drop(inner);
                *notes.lock().unwrap() = vec![with_inner, is_free()];
            });
            main.sleep(Duration::from_secs(1)).await;
        });
        seen.lock().unwrap().clone()
    });
    assert_eq!(is_free, [false, true]);
}

#[test]
fn a_kill_interrupts_blocking_work_and_keeps_what_it_has_written() {
    let (content, cause) = isolated(|| {
        let world = World::new(7, WorldConfig::default());
        let (node, main) = (world.add_node("n1"), world.clone());
        world.run(async move {
            let files = main.clone();
            main.start(node, async move {
                let file = files.disk_of(node).block_file("f", OpenMode::Create).expect("a file");
                files.disk(node).kill_after(2);
                let write = move || (0..4).try_for_each(|offset| file.write_all_at(offset, b"x"));
                let _ = SimRuntime::spawn_blocking("write", write).await;
            });
            main.sleep(Duration::from_secs(1)).await;
            (main.disk(node).edit(|tree| tree.read("f")).expect("kept"), main.deaths()[0].cause.clone())
        })
    });
    assert_eq!((content.as_slice(), cause), (&b"xx"[..], crate::Cause::Killed));
}
