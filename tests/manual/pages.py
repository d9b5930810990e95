"""Extracts the shell blocks from a Markdown page."""

import re
import textwrap
from dataclasses import dataclass
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
# Every other language counts as shell, and so does none, so that a block cannot escape by its label.
OTHER_LANGUAGES = {"json", "rust", "text", "toml", "yaml"}
HEADING_OR_BLOCK = re.compile(
    r"^#+ (?P<heading>[^\n]*)|^ *(?P<fence>`{3,}|~{3,}) *(?P<language>\w*)[^\n]*\n(?P<text>.*?)^ *(?P=fence)",
    re.MULTILINE | re.DOTALL,
)


@dataclass
class Block:
    place: str
    heading: str
    text: str
    was_run: bool = False
    # The program that this run lacks for the block.
    needs: str = ""

    def use(self, placeholders: dict[str, str]) -> str:
        """The text with its placeholders filled in. The block then counts as run."""
        self.was_run, text = True, self.text
        for placeholder, value in placeholders.items():
            text, count = re.subn(rf"(?<!\w){re.escape(placeholder)}(?!\w)", value, text)
            assert count, f"{self.place}: the block has no {placeholder}"
        return text


class Page:
    def __init__(self, path: Path) -> None:
        self.name = path.stem
        self.blocks: list[Block] = []
        text, heading = path.read_text(encoding="utf-8"), ""
        for match in HEADING_OR_BLOCK.finditer(text):
            if match["heading"]:
                heading = match["heading"]
            elif match["fence"] and match["language"] not in OTHER_LANGUAGES:
                line = text.count("\n", 0, match.start()) + 1
                self.blocks.append(Block(f"{path.name}:{line}", heading, textwrap.dedent(match["text"])))

    def under(self, heading: str, count: int) -> list[Block]:
        """The blocks between a heading and the next one of any level."""
        found = [block for block in self.blocks if block.heading == heading]
        assert len(found) == count, f"'{heading}' has {len(found)} shell blocks, but its check runs {count}"
        return found

    def containing(self, text: str) -> Block:
        found = [block for block in self.blocks if text in block.text]
        assert len(found) == 1, f"{len(found)} blocks of {self.name} contain '{text}', but one is expected"
        return found[0]
