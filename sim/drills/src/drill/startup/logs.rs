//! The log of the program: its messages, its rotation, and outputs that do not take it (docs/operate/monitor.md).

use std::collections::BTreeSet;
use std::io::read_to_string;

use etched::runtime::{Runtime, WallTime};
use flate2::read::GzDecoder;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_member::outputs::{OutputState, STDERR};
use sim_world::{Files, SimRuntime};

use super::super::examiner::{Examiner, pause};
use super::joins::added_learner;
use super::program::{Program, expect_words};

const MEBIBYTE: usize = 1 << 20;
const DROPPED: &str = "dropped log lines that this output did not take";
/// The length of a line of a flood, without the words around the variable.
const LINE_BYTES: usize = 50_000;

/// Gives the program `lines` unknown variables, for each of which it logs a warning.
fn flood(program: &mut Program, lines: usize, line_bytes: usize) {
    let variable = |number| (format!("ETCD_FLOOD_{number:03}_{}", "X".repeat(line_bytes)), "1".to_owned());
    program.variables = (0..lines).map(variable).collect();
}

/// The numbers of the lines of a flood in `text`.
fn flood_numbers(text: &str) -> Vec<usize> {
    text.lines().filter_map(|line| line.split_once("ETCD_FLOOD_")?.1.get(..3)?.parse().ok()).collect()
}

/// The lines that scripts and operators rely on.
pub async fn messages(it: &mut Examiner) -> Checked {
    let mut program = Program::new(it, "a");
    let urls = format!("http://{},https://{}", program.client_address(), program.host.node.address(443));
    program
        .set("listen-client-urls", &urls)
        .set("unsafe-no-fsync", "true")
        .set("max-snapshots", "3")
        .set("max-wals", "5")
        .set("auto-tls", "true");
    program.set("discovery-password", "hidden").start().expect_ready(it).await?;
    let (member_id, cluster_id) = program.ids(it).await?;
    program.stop(it).await?;
    let address = json!(program.client_address());
    for (words, field, value) in [
        ("started member", "member-id", json!(format!("{member_id:x}"))),
        ("started member", "cluster-id", json!(format!("{cluster_id:x}"))),
        ("started member", "name", json!("a")),
        ("--unsafe-no-fsync is set", "level", json!("warn")),
        ("--max-snapshots has no effect", "level", json!("warn")),
        ("is not encrypted; the certificate settings do not apply", "level", json!("warn")),
        ("creating a self-signed certificate", "years", json!(1)),
        ("ready to serve client requests", "address", address.clone()),
        ("serving client traffic insecurely", "address", address),
        ("received signal", "signal", json!("terminated")),
        ("stopped", "level", json!("info")),
    ] {
        it.expect(&format!("{field} in the line {words:?}"), &program.logged(words)[field], &value)?;
    }
    let settings = program.logged("started member")["settings"].to_string();
    let shown = ["--election-timeout=200", "--max-wals", "hidden"].map(|part| settings.contains(part));
    it.expect(
        &format!("a changed flag, a default and a password in {settings}"),
        shown,
        [true, false, false],
    )?;
    program.start().expect_ready(it).await?;
    it.expect("a second certificate", program.logged("creating a self-signed"), Value::Null)?;
    let level = it.random.pick(&["warn", "error", "panic", "fatal"]).copied().unwrap_or_default();
    program.set("log-level", level).start().expect_ready(it).await?;
    let levels = BTreeSet::from_iter(program.log().iter().map(|line| line["level"].to_string()));
    let expected = BTreeSet::from_iter((level == "warn").then(|| json!("warn").to_string()));
    it.expect(&format!("the levels with --log-level={level}"), levels, expected)
}

/// A rotation removes files by age and number, compresses the others, and loses no line.
pub async fn rotation(it: &mut Examiner) -> Checked {
    let mut program = Program::new(it, "a");
    let (node, now) = (program.host.node, SimRuntime::wall_time().0);
    let name = |hours: i128, end: &str| {
        let time = WallTime(now - hours * 3_600_000_000_000).to_string();
        format!("etcd-{}.log{end}", time[..23].replace(':', "-"))
    };
    let (compresses, max_days, max_files) =
        (it.random.below(4) != 0, 10 * it.random.below(2), it.random.below(4));
    let rotation = json!({"maxsize": 1, "maxage": max_days, "maxbackups": max_files, "compress": compresses});
    // The newest first. The compression of that one was interrupted.
    let old = [(24, ""), (48, ".gz"), (228, ""), (252, ""), (300, ".gz")];
    let foreign = ["etcd-notes.log".to_owned(), name(400, ".txt"), name(400, "").replace("etcd", "other")];
    let names = old.iter().map(|(hours, end)| name(*hours, end)).chain(foreign.clone());
    let names = names.chain(compresses.then(|| name(24, ".gz")));
    let disk = it.run.world.disk(node);
    disk.set_files(&Files::from_iter(names.map(|name| (format!("logs/{name}"), b"old\n".to_vec()))));
    flood(&mut program, 23, LINE_BYTES);
    program
        .set("log-outputs", &format!("{}/logs/etcd.log", node.mount_point()))
        .set("enable-log-rotation", "true");
    program.set("log-rotation-config-json", &rotation.to_string()).start().expect_ready(it).await?;

    let kept = old.iter().filter(|(hours, _)| max_days == 0 || *hours < 240);
    let kept = kept.take(max_files.checked_sub(1).map_or(usize::MAX, |others| others as usize));
    let kept = kept.map(|(hours, end)| name(*hours, if compresses { ".gz" } else { end }));
    let mut expected = BTreeSet::from_iter(kept.chain(foreign).chain(["etcd.log".to_owned()]));
    let found = BTreeSet::from_iter(disk.edit(|tree| tree.list("logs")).unwrap_or_default());
    let is_new = |found: &&String| (name(12, "")..name(-12, "")).contains(*found);
    let full = found.iter().find(is_new).cloned().unwrap_or_default();
    expected.insert(full.clone());
    it.expect(&format!("the files with {rotation}"), &found, &expected)?;
    it.expect(&format!("whether {full} is compressed"), full.ends_with(".log.gz"), compresses)?;
    let read = |name: &str| {
        let bytes = disk.edit(|tree| tree.read(&format!("logs/{name}"))).unwrap_or_default();
        let text = if name.ends_with(".gz") {
            read_to_string(GzDecoder::new(&bytes[..]))
        } else {
            read_to_string(&bytes[..])
        };
        text.unwrap_or_default()
    };
    if compresses && max_files != 1 {
        it.expect("the file whose compression was interrupted", read(&name(24, ".gz")).as_str(), "old\n")?;
    }
    let text = read(&full);
    it.expect_in("the length of the full file", text.len(), MEBIBYTE - LINE_BYTES - 500..=MEBIBYTE)?;
    it.expect("the lines of both files", flood_numbers(&(text + &read("etcd.log"))), (0..23).collect())
}

/// A member goes on while its output blocks. The queue takes 1 MiB, and after that the reason for the exit.
pub async fn stalled_output(it: &mut Examiner) -> Checked {
    let (founder, mut program, id) = added_learner(it).await?;
    let path = format!("{}/etcd.log", program.host.node.mount_point());
    flood(&mut program, 24, LINE_BYTES);
    program.host.set_outputs(OutputState::Stalled);
    program.set("log-outputs", &path).set("initial-cluster-state", "existing").start();
    for _ in 0..100 {
        pause(50).await;
        if founder.members(it).await?.members.iter().all(|member| !member.name.is_empty()) {
            break;
        }
    }
    pause(300).await;
    founder.remove(it, id).await?;
    program.expect_success(it).await?;
    program.host.set_outputs(OutputState::Working);
    pause(50).await;
    let bytes = it.run.world.disk(program.host.node).edit(|tree| tree.read("etcd.log")).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    it.expect("the lines that had space", flood_numbers(&text), (0..=MEBIBYTE / LINE_BYTES).collect())?;
    let rest = Vec::from_iter(text.lines().skip(MEBIBYTE / LINE_BYTES + 1));
    expect_words(it, "the lines after them", &rest.join("\n"), "; shutting down")?;
    let notice: Value = rest.last().and_then(|line| serde_json::from_str(line).ok()).unwrap_or_default();
    it.expect("the last message", &notice["msg"], &json!(DROPPED))?;
    it.expect_in("the number of dropped lines", notice["lines"].as_u64(), Some(4)..Some(100))
}

/// An output that has refused lines is told their number once it works again, in either format.
pub async fn failing_output(it: &mut Examiner) -> Checked {
    for format in ["json", "console"] {
        let (mut program, lines) = (Program::new(it, "a"), it.random.between(1, 9) as usize);
        flood(&mut program, lines, 1);
        program.host.set_outputs(OutputState::Failing);
        // Warnings only, and the last one comes when the name of the member fails to resolve a second time.
        program.set("log-level", "warn").set("log-format", format);
        program.set("initial-cluster", "a=http://unknown.example:2380").start();
        pause(500).await;
        program.host.set_outputs(OutputState::Working);
        pause(1000).await;
        let text = program.host.printed(STDERR);
        let (notice, rest) = text.split_once('\n').unwrap_or_default();
        if format == "json" {
            let notice = program.logged(DROPPED);
            let has_time = notice["ts"].as_str().and_then(WallTime::parse).is_some();
            let found = (&notice["level"], &notice["lines"], has_time);
            it.expect(
                "the level, number and time of the notice",
                found,
                (&json!("warn"), &json!(lines + 1), true),
            )?;
        } else {
            expect_words(it, "the first line", notice, &format!("{DROPPED} lines={}", lines + 1))?;
        }
        it.expect("whether the next line is JSON", rest.starts_with('{'), format == "json")?;
        let warnings = Vec::from_iter(rest.lines().map(|line| line.contains("will retry")));
        it.expect("whether each further line is the second warning", warnings, vec![true])?;
    }
    Ok(())
}
