"""Builds a simulator from a copy of the repository and of openraft, in which `ETCHED_PLANTED=NAME` switches on a planted bug."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from lib.commands import BUILD, ROOT, run

HERE = Path(__file__).resolve().parent
TARGET = BUILD / "planted"
SOURCE = TARGET / "source"
SIMULATOR = TARGET / "debug/etched-sim"
# The mechanical bugs of that simulator, as sim/mutants/build lists them.
SAMPLE = TARGET / "sample.tsv"
SWITCH = """
#[allow(dead_code)]
pub(crate) fn planted(name: &str) -> bool {
    static ACTIVE: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    ACTIVE.get_or_init(|| std::env::var("ETCHED_PLANTED").unwrap_or_default()) == name
}
"""


@dataclass(frozen=True)
class Bug:
    name: str
    # For a bug in openraft, the directory that uses it.
    file: str
    # Its patch, or its half of the mechanical sample.
    group: str
    lines: range = range(0)
    about: str = ""


def written_bugs() -> list[Bug]:
    bugs: dict[str, Bug] = {}
    for patch in sorted(HERE.glob("*.patch")):
        for part in patch.read_text().split("\n+++ b/")[1:]:
            file = "src/raft" if patch.stem == "openraft" else part.split()[0]
            bugs |= {name: Bug(name, file, patch.stem) for name in re.findall(r'planted\("([^"]+)"\)', part)}
    return list(bugs.values())


def mechanical_bugs(listing: Path = SAMPLE) -> list[Bug]:
    bugs = []
    for name, file, first, last, about in (row.split("\t") for row in listing.read_text().splitlines()):
        half = "held-out" if int(name[-1], 16) % 2 else "tuning"
        bugs.append(Bug(name, file, half, range(int(first), int(last) + 1), about))
    return bugs


def append(file: Path, text: str) -> None:
    file.write_text(file.read_text() + text)


def lay_out(folder: Path) -> None:
    """The working tree and openraft, with the bugs of all patches."""
    source, openraft = folder / "source", folder / "openraft"
    for name in run("git", "ls-files", "--cached", "--others", "--exclude-standard").splitlines():
        if os.path.lexists(ROOT / name):
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, source / name, follow_symlinks=False)
    packages = json.loads(run("cargo", "metadata", "--format-version", "1", "--filter-platform", "host-tuple"))["packages"]
    shutil.copytree(Path(next(it["manifest_path"] for it in packages if it["name"] == "openraft")).parent, openraft)
    append(source / "src/lib.rs", SWITCH)
    append(openraft / "src/lib.rs", SWITCH)
    append(openraft / "Cargo.toml", "\n[workspace]\n")
    append(source / "Cargo.toml", '\n[patch.crates-io]\nopenraft = { path = "../openraft" }\n')
    for patch in sorted(HERE.glob("*.patch")):
        target = openraft if patch.stem == "openraft" else source
        run("patch", "-p1", "--fuzz=0", "--no-backup-if-mismatch", "--input", patch, cwd=target)
    # cargo would change it in each build.
    run("cargo", "metadata", "--format-version", "1", "--filter-platform", "host-tuple", cwd=source)


def update_copy() -> None:
    """Only the files that have changed get a new time, so that cargo rebuilds little."""
    TARGET.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=TARGET) as folder:
        lay_out(Path(folder))
        run("rsync", "--recursive", "--links", "--checksum", "--delete", *Path(folder).iterdir(), TARGET)


def compile_sample(seed: int, left_out: set[str]) -> tuple[Path, list[dict]]:
    """The list of the mechanical bugs, and the compiler's errors."""
    sample = " ".join([str(seed), *sorted(left_out)])
    variables = os.environ | {"CARGO_TARGET_DIR": str(TARGET), "RUSTFLAGS": "--cfg madsim", "ETCHED_SAMPLE": sample}
    command = ["cargo", "build", "-p", "etched-sim", "--features", "etched-proto/shared-build", "--message-format", "json"]
    done = subprocess.run(command, cwd=SOURCE, env=variables, stdout=subprocess.PIPE, text=True)
    messages = [json.loads(line) for line in done.stdout.splitlines()]
    listings = [Path(it["out_dir"], "sample.tsv") for it in messages if "out_dir" in it and "etched-mutants" in it["package_id"]]
    errors = [it["message"] for it in messages if it.get("message", {}).get("level") == "error"]
    if not listings or done.returncode and not errors:
        sys.exit("".join(error["rendered"] for error in errors) + "cannot build the planted bugs")
    return listings[0], errors


def build(seed: int) -> None:
    """Builds one simulator with all bugs, as `cargo sim` would. It leaves out the mechanical ones that do not compile."""
    update_copy()
    known = TARGET / f"left-out-{seed}"
    left_out = set(known.read_text().split()) if known.exists() else set()
    while True:
        listing, errors = compile_sample(seed, left_out)
        if not errors:
            shutil.copy(listing, SAMPLE)
            return
        places = [(span["file_name"], span["line_start"]) for error in errors for span in error["spans"]]
        bugs = mechanical_bugs(listing)
        wrong = {bug.name for bug in bugs for file, line in places if file.endswith(bug.file) and line in bug.lines}
        if not wrong:
            sys.exit("".join(error["rendered"] for error in errors) + "no mechanical bug explains these errors")
        left_out |= wrong
        known.write_text(" ".join(left_out))
