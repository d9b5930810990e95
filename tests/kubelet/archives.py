"""The images that nodes load. There is no registry, so they are built from programs, and kept in the target directory."""

import hashlib
import json
import os
import re
import subprocess
import sys
import tarfile
import tempfile
import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from lib import programs
from lib.commands import BUILD, ROOT, run

sys.path.append(str(ROOT / "deploy"))
import images

FOLDER = BUILD / "images"
LOADER = Path("/lib64/ld-linux-x86-64.so.2")
# The tags that kubeadm asks for, whatever the programs' versions are. `boot` names the second too.
COREDNS_TAG, PAUSE_TAG = "v1.12.1", "3.10.1"
VERSION: str = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


@dataclass(frozen=True)
class Image:
    archive: Path
    name: str

    @property
    def repository(self) -> str:
        return self.name.rpartition(":")[0]

    @property
    def tag(self) -> str:
        return self.name.rpartition(":")[2]


def add_libraries(root: Path) -> None:
    """Unlike those of a release, these programs may be linked dynamically. Some need the loader although ldd denies it."""
    images.put(root / LOADER.relative_to("/"), LOADER, 0o755)
    for program in list(root.glob("usr/local/bin/*")):
        listing = subprocess.run(["ldd", program], capture_output=True, text=True).stdout
        for library in map(Path, re.findall(r"=> (/\S+)", listing)):
            images.put(root / "lib" / library.name, library, 0o755)


def cached(name: str, sources: list[Path], lay_out: Callable[[Path], None], containerfile: str) -> Image:
    """Builds an image unless one of the same `sources` exists. It replaces earlier ones from the same paths."""

    def digest(value: object) -> str:
        return hashlib.sha256(repr(value).encode()).hexdigest()[:12]

    stem = f"{name.rpartition('/')[2].replace(':', '-')}-{digest((name, sources))}"
    stamps = [(it.stat().st_size, it.stat().st_mtime_ns) for it in sources]
    archive = FOLDER / f"{stem}-{digest((stamps, containerfile, Path(images.__file__).read_text()))}.tar"
    if not archive.exists():
        FOLDER.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=FOLDER) as temporary:
            work = Path(temporary)
            lay_out(work / "root")
            add_libraries(work / "root")
            (work / "Containerfile").write_text(containerfile)
            images.build(work, name, work / "image.tar", "amd64", 0, work / "Containerfile")
            for earlier in FOLDER.glob(f"{stem}-*.tar"):
                earlier.unlink()
            (work / "image.tar").rename(archive)
    return Image(archive, name)


def of_programs(name: str, *files: Path, instructions: str = "") -> Image:
    """An image with these programs on its PATH. `instructions` are further lines of its Containerfile."""

    def lay_out(root: Path) -> None:
        for file in files:
            images.put(root / "usr/local/bin" / file.name, file, 0o755)
        (root / "tmp").mkdir()
        (root / "tmp").chmod(0o1777)

    return cached(name, list(files), lay_out, f"FROM scratch\nCOPY root/ /\nENV PATH=/usr/local/bin\n{instructions}\n")


def pause() -> Image:
    source = Path(__file__).with_name("pause.go")

    def lay_out(root: Path) -> None:
        root.mkdir()
        run(programs.find("go"), "build", "-o", root / "pause", source)

    return cached(f"localhost/pause:{PAUSE_TAG}", [source], lay_out, 'FROM scratch\nCOPY root/ /\nUSER 65535:65535\nENTRYPOINT ["/pause"]\n')


def kubernetes() -> list[Image]:
    """All that kubeadm's pods need, except etcd."""
    folder, tag = programs.kubernetes_release(), f"v{programs.KUBERNETES_RELEASE}"
    servers = [f"kube-{name}" for name in ["apiserver", "controller-manager", "scheduler"]]
    return [
        pause(),
        of_programs(f"localhost/coredns:{COREDNS_TAG}", programs.conda("coredns", "coredns"), instructions='ENTRYPOINT ["coredns"]'),
        *(of_programs(f"localhost/{server}:{tag}", folder / server) for server in servers),
    ]


def etcd(release: str = programs.ETCD_RELEASES[1]) -> Image:
    """Real etcd, tagged like kubeadm's. The default has the minor version that this kubeadm installs."""
    tools = [programs.etcd_tool("etcd", release), programs.etcd_tool("etcdutl", release)]
    return of_programs(f"localhost/etcd:{release.removeprefix('v')}-0", *tools)


def of_server(given: Path, suffix: str, name: str, lay_out: Callable[[Path, images.Parts], None]) -> Image:
    if given.is_dir():
        given = next(given.glob(f"*-linux-amd64.{suffix}.tar"), None) or sys.exit(f"{given} has no *-linux-amd64.{suffix}.tar")
    if given.suffix == ".tar":
        with tarfile.open(given) as archive:
            found = json.load(archive.extractfile("manifest.json") or sys.exit(f"{given} is not an image"))[0]["RepoTags"][0]
        if found.rpartition(":")[0] != name.rpartition(":")[0]:
            sys.exit(f"{given} is the image {found}, but this suite needs one like {name}")
        return Image(given.absolute(), found)
    bundle = Path(os.environ.get("CA_BUNDLE", "/etc/ssl/certs/ca-certificates.crt"))
    # These images are not distributed, so they need no notices.
    parts = images.Parts(given, "", bundle, programs.etcd_tool, lambda *_: "")
    return cached(name, [given.absolute()], lambda root: lay_out(root, parts), images.CONTAINERFILE.read_text())


def etched(given: Path) -> Image:
    """The general image: a release's, from its archive or its directory, or one with the same layout around a server binary."""
    return of_server(given, "image", images.general_name(VERSION), images.lay_out_general)


def etched_for_kubeadm(given: Path) -> Image:
    """The image for kubeadm: a release's, from its archive or its directory, or one with the same layout around a server binary."""
    return of_server(given, "kubeadm-image", images.kubeadm_name(VERSION), images.lay_out_kubeadm)
