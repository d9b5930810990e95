"""A copy of the repository and of openraft, in which `ETCHED_PLANTED=NAME` switches on a planted bug."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from lib.commands import BUILD, ROOT, run

HERE = Path(__file__).resolve().parent
TARGET = BUILD / "planted"
SOURCE = TARGET / "source"
OPENRAFT = TARGET / "openraft"
SWITCH = """
#[allow(dead_code)]
pub(crate) fn planted(name: &str) -> bool {
    static ACTIVE: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    ACTIVE.get_or_init(|| std::env::var("ETCHED_PLANTED").unwrap_or_default()) == name
}
"""


def files(patch: Path) -> dict[str, str]:
    """The file of each bug. For a bug in openraft, the directory that uses it."""
    found: dict[str, str] = {}
    for part in patch.read_text().split("\n+++ b/")[1:]:
        file = "src/raft" if patch.stem == "openraft" else part.split()[0]
        found |= dict.fromkeys(re.findall(r'planted\("([^"]+)"\)', part), file)
    return found


def add_switch(crate: Path) -> None:
    with (crate / "src/lib.rs").open("a") as root:
        root.write(SWITCH)


def copy_source() -> None:
    """The working tree without bugs. Files keep their times, so that cargo rebuilds little."""
    shutil.rmtree(SOURCE, ignore_errors=True)
    for name in run("git", "ls-files", "--cached", "--others", "--exclude-standard").splitlines():
        if os.path.lexists(ROOT / name):
            (SOURCE / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, SOURCE / name, follow_symlinks=False)
    add_switch(SOURCE)


def copy_openraft() -> None:
    packages = json.loads(run("cargo", "metadata", "--format-version", "1", "--filter-platform", "host-tuple"))
    manifest = next(it["manifest_path"] for it in packages["packages"] if it["name"] == "openraft")
    shutil.rmtree(OPENRAFT, ignore_errors=True)
    shutil.copytree(Path(manifest).parent, OPENRAFT)
    add_switch(OPENRAFT)
    with (OPENRAFT / "Cargo.toml").open("a") as own:
        own.write("\n[workspace]\n")
    with (SOURCE / "Cargo.toml").open("a") as workspace:
        workspace.write('\n[patch.crates-io]\nopenraft = { path = "../openraft" }\n')


def cargo(*arguments: str, may_fail: bool = False) -> str:
    variables = os.environ | {"CARGO_TARGET_DIR": str(TARGET), "RUSTFLAGS": "--cfg madsim"}
    done = subprocess.run(["cargo", *arguments], cwd=SOURCE, env=variables, stdout=subprocess.PIPE, text=True)
    if done.returncode and not may_fail:
        sys.exit("cannot build the planted bugs")
    return done.stdout


def build(patches: list[Path]) -> Path:
    """One simulator with all bugs."""
    copy_source()
    copy_openraft()
    for patch in patches:
        run("patch", "-p1", "--input", patch, cwd=OPENRAFT if patch.stem == "openraft" else SOURCE)
    cargo("build", "--profile", "sim", "--package", "etched-sim", "--features", "quiet")
    return TARGET / "sim/etched-sim"
