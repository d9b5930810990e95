"""What a later run remembers of each suite."""

import hashlib
import json
import random
from dataclasses import asdict, dataclass, field
from pathlib import Path

from lib.commands import run

# Enough for the simulator's guard against vacuous sweeps.
SEED_COUNT = 20
MANUAL = ("CONTRIBUTING.md", "README.md", "docs/")


def fresh_seeds() -> str:
    first = random.randrange(10**6, 10**12)
    return f"{first}..{first + SEED_COUNT - 1}"


@dataclass
class Record:
    """`passed_with` is the fingerprint of the sources and binaries, or empty if the last attempt did not pass."""

    seeds: str = field(default_factory=fresh_seeds)
    passed_with: str = ""
    seconds: float = 0

    @staticmethod
    def load(file: Path) -> "Record":
        try:
            return Record(**json.loads(file.read_text()))
        except (FileNotFoundError, ValueError, TypeError):
            return Record()

    def save(self, file: Path) -> None:
        file.write_text(json.dumps(asdict(self)))


def digest(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()


def sources(root: Path, pages: tuple[str, ...]) -> set[tuple[str, str]]:
    """The name and digest of each file that Git does not ignore. Of the manual, only `pages` count."""
    names = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=root).split("\0")
    names = [name for name in names if name in pages or not name.startswith(MANUAL)]
    return {(name, digest(root / name)) for name in names if (root / name).is_file()}


def fingerprint(files: set[tuple[str, str]], binaries: dict[str, Path]) -> str:
    return hashlib.sha256(json.dumps([sorted(files), [digest(it) for it in binaries.values()]]).encode()).hexdigest()
