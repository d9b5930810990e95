//! `etched util recover` on directories with random damage. It may lose what it names, but must never return a value
//! that was replaced or deleted.

use etched::runtime::channel::oneshot;
use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::KeyValue;
use etched_testkit::Request;
use sim_check::Checked;
use sim_member::program::run_util;
use sim_world::Files;
use sim_world::rng::RandomStream;

use super::super::examiner::{Examined, Examiner, delete, pause, put};
use super::program::{Program, expect_words, found_with};
use super::writer::{Writer, records};

const FLAGS: [(&str, &str); 2] = [("snapshot-count", "25"), ("snapshot-catchup-entries", "1")];
const FILLER: u8 = 0xfa;
/// Words in the report of a loss whose keys are unknown.
const UNNAMED: [&str; 2] = ["may have changed any key", "with the names of their keys"];

pub async fn one_directory(it: &mut Examiner) -> Checked {
    let programs = found_with(it, ["a"], &FLAGS).await?;
    salvage(it, &programs).await
}

pub async fn two_directories(it: &mut Examiner) -> Checked {
    let programs = found_with(it, ["a", "b"], &FLAGS).await?;
    salvage(it, &programs).await
}

async fn salvage(it: &mut Examiner, programs: &[Program]) -> Checked {
    let mut writer = Writer::new(it, &programs[0]).await?;
    for round in 0..it.random.between(2, 4) {
        // Without its first segment, the log cannot stand in for the checkpoint.
        let filler = pb::PutRequest { value: vec![FILLER; 35_000].into(), ..put("filler", 0) };
        writer.send(it, &programs[0], Request::Put(filler)).await?;
        writer.send(it, &programs[0], Request::Put(put(&format!("once{round}"), 600))).await?;
        let count = it.random.between(10, 30);
        writer.write(it, &programs[0], count).await?;
    }
    // Damage to the last batches looks like a torn write.
    for _ in 0..3 {
        writer.send(it, &programs[0], Request::DeleteRange(delete(&"missing".repeat(100)))).await?;
    }
    pause(200).await;
    programs.iter().for_each(Program::kill);
    for _ in 0..12 {
        let (mut files, spared) = (Files::new(), it.random.between(1, 4) as usize);
        for (number, program) in programs.iter().enumerate() {
            let mut own = it.run.world.disk(program.host.node).synced_files();
            if number != spared {
                damage(&mut own, &mut it.random);
            }
            files.extend(own.into_iter().map(|(path, bytes)| (format!("{number}/{path}"), bytes)));
        }
        let mut new = Program::new(it, "new");
        it.run.world.disk(new.host.node).set_files(&files);
        match recover(it, &new, programs.len()).await? {
            Err(error) if spared < programs.len() => {
                return Err(it.failure(format!("despite an intact directory: {error}")));
            }
            Err(error) => expect_words(it, "the refusal", &error, "no manifest is intact")?,
            Ok(report) => {
                new.start().expect_ready(it).await?;
                let excuses = if spared < programs.len() { "" } else { &report };
                compare(it, &records(it, &new).await?, &writer.records(), excuses)?;
            }
        }
    }
    Ok(())
}

fn damage(files: &mut Files, random: &mut RandomStream) {
    if random.coin() {
        files.retain(|path, _| !path.ends_with(".copy"));
    }
    for _ in 0..random.between(1, 4) {
        let kind = *random.pick(&[".log", ".table", ".table", "checkpoint/"]).expect("not empty");
        let paths: Vec<String> =
            files.keys().filter(|path| path.contains(kind) && !files[*path].is_empty()).cloned().collect();
        let Some((path, mut bytes)) = random.pick(&paths).and_then(|path| files.remove_entry(path)) else {
            continue;
        };
        let used: Vec<usize> = (0..bytes.len()).filter(|at| ![0, FILLER].contains(&bytes[*at])).collect();
        let Some(&at) = random.pick(&used) else { continue };
        match random.below(8) {
            0 => continue,
            1 | 2 => bytes[at..].iter_mut().take(300).for_each(|byte| *byte = !*byte),
            _ => bytes[at] ^= 1 << random.below(8),
        }
        files.insert(path, bytes);
    }
}

/// The report, or the error.
async fn recover(it: &Examiner, new: &Program, directories: usize) -> Examined<Result<String, String>> {
    let (host, (done, result)) = (new.host.clone(), oneshot::channel());
    let mut words = vec!["recover".to_owned(), format!("--initial-cluster={}", new.entry())];
    words.extend(
        ["name", "data-dir", "initial-advertise-peer-urls"]
            .map(|flag| format!("--{flag}={}", new.flags[flag])),
    );
    words.extend((0..directories).map(|number| format!("{}/{number}/data", host.node.mount_point())));
    it.run.world.start(host.node, async move {
        let (words, mut report) = (words.iter().map(String::as_str).collect::<Vec<_>>(), Vec::new());
        let (_, error) = run_util(&host, &words, &mut report).await;
        let _ = done.send(error.map_or(Ok(String::from_utf8_lossy(&report).into_owned()), Err));
    });
    it.wait("the end of the recovery", result).await
}

fn compare(it: &Examiner, found: &[KeyValue], expected: &[KeyValue], report: &str) -> Checked {
    for key in found.iter().chain(expected).map(|record| &record.key) {
        let [found, expected] = [found, expected].map(|all| {
            all.iter().find(|it| it.key == key).map(|it| (it.value.slice(..it.value.len().min(40)), it.lease))
        });
        let name = format!("\"{}\"", key.escape_ascii());
        if found.is_some() || !report.contains(&name) && !UNNAMED.iter().any(|words| report.contains(words)) {
            it.expect(
                &format!("after the report {report:?}, the value and lease of {name}"),
                found,
                expected,
            )?;
        }
    }
    Ok(())
}
