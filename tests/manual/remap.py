"""Moves the manual's paths into a scratch directory and its addresses onto loopback addresses.

    /mnt/...               a directory that all machines share
    any other /path        below the machine's own root
    10.0.0.N, 10.0.1.N     127.X.Y.N and 127.X.Y.(100 + N), with the same ports
    localhost, 127.0.0.1   the machine's own address
"""

import re
from pathlib import Path

# "=/d " is the end of a sed script.
ABSOLUTE_PATH = re.compile(r"""(^|[\s=<>'"]|file://)(?!/dev/null|/d )(?=/[A-Za-z])(?=(/mnt/)?)""")
ADDRESS = re.compile(r"\b(?:localhost|\d+\.\d+\.\d+\.\d+)\b")
URL = re.compile(r"\w+://[^\s,']*")
NAME_OF_A = re.compile(r"(?<=--name=)a\b|(?<=ETCD_NAME=)a\b")
ADDRESS_OF_A = re.compile(r"(?<!\ba=http://)(?<!\ba=https://)\b10\.0\.0\.1\b")


def paths(text: str, root: Path) -> str:
    return ABSOLUTE_PATH.sub(lambda match: f"{match[1]}{root.parent if match[2] else root}", text)


def addresses(text: str, own: str) -> str:
    """Fails for an address or a URL that would lead out of the test."""
    network = own.rpartition(".")[0]

    def loopback(match: re.Match[str]) -> str:
        if match[0] in ["localhost", "127.0.0.1"]:
            return own
        if match[0].startswith(f"{network}."):
            return match[0]
        parts = re.fullmatch(r"10\.0\.([01])\.(\d\d?)", match[0])
        assert parts, f"{match[0]} is not an address of the manual's machines"
        return f"{network}.{100 * int(parts[1]) + int(parts[2])}"

    text = ADDRESS.sub(loopback, text)
    for url in URL.findall(text):
        assert re.match(rf"file:///|https?://(\$|{re.escape(network)}\.)", url), f"{url} is outside the test"
    return text


def for_member(text: str, name: str, address: str) -> str:
    """Adapts an example for member `a` to another member. Lists of all members stay as they are."""
    return ADDRESS_OF_A.sub(address, NAME_OF_A.sub(name, text))
