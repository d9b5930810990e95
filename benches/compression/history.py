"""Histories of writes, recorded or generated, and how well they compress.

The generator writes a history, and the client reads it, as a sequence of records. Each has a `HEADER`, a key and a value.
"""

import base64
import json
import struct
import subprocess
from collections.abc import Iterable, Iterator
from compression import zstd
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple

# The kind, the lease, and the lengths of the key and the value.
HEADER = struct.Struct("<cqII")
PUT, DELETE, COMPACT = b"P", b"D", b"C"
# An API server writes this key every five minutes, and compacts to the revision at which it did so before.
COMPACTION_KEY = b"compact_rev_key"
BLOCK_BYTES = 64 * 1024


class Record(NamedTuple):
    kind: bytes
    lease: int = 0
    key: bytes = b""
    value: bytes = b""

    def encode(self) -> bytes:
        return HEADER.pack(self.kind, self.lease, len(self.key), len(self.value)) + self.key + self.value


def recorded(recording: Path) -> Iterator[Record]:
    with recording.open() as lines:
        # The last line is incomplete if the watch was killed.
        for event in (event for line in lines if line.endswith("\n") for event in json.loads(line)["Events"] or []):
            key, value = (base64.b64decode(event["kv"].get(field, "")) for field in ["key", "value"])
            yield Record(DELETE if event.get("type") else PUT, event["kv"].get("lease", 0), key, value)
            if key == COMPACTION_KEY:
                yield Record(COMPACT)


def first_five_minutes(recording: Path) -> Iterator[Record]:
    return takewhile(lambda record: record.kind != COMPACT, recorded(recording))


def generated(generator: Path, megabytes: int) -> Iterator[Record]:
    with subprocess.Popen([generator, str(megabytes)], stdout=subprocess.PIPE) as process:
        while header := process.stdout.read(HEADER.size):
            kind, lease, *lengths = HEADER.unpack(header)
            yield Record(kind, lease, *map(process.stdout.read, lengths))
    assert process.returncode == 0, "the generator has failed"


def blocks(puts: Iterable[Record]) -> Iterator[bytes]:
    block = bytearray()
    for put in puts:
        block += put.value
        if len(block) >= BLOCK_BYTES:
            yield block
            block = bytearray()
    yield block


def describe(records: Iterable[Record]) -> dict[str, float]:
    puts = [record for record in records if record.kind == PUT]
    total, last = sum(len(put.value) for put in puts), {put.key: put for put in puts}

    def ratio(pieces: Iterable[bytes]) -> float:
        sizes = [(len(piece), len(zstd.compress(piece, 1))) for piece in pieces]
        return sum(plain for plain, _ in sizes) / sum(packed for _, packed in sizes)

    return {"Puts": len(puts), "Keys": len(last), "Values, MB": total / 1e6,
            "Of those in values under 512 bytes, %": 100 * sum(len(put.value) for put in puts if len(put.value) < 512) / total,
            "Ratio per value": ratio(put.value for put in puts),
            "Ratio in blocks by revision": ratio(blocks(puts)),
            "Ratio in blocks by key": ratio(blocks(sorted(puts, key=lambda put: put.key))),
            "Ratio in blocks by key, last versions only": ratio(blocks(last[key] for key in sorted(last)))}
