"""The contents of the container images. deploy/release and the suites in tests/kubelet/ both build them here."""

import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

CONTAINERFILE = Path(__file__).with_name("Containerfile")
# The releases of etcd that can serve during a takeover. The last one provides etcdctl.
ETCD_RELEASES = ["v3.5.37", "v3.6.18", "v3.7.5"]


@dataclass(frozen=True)
class Parts:
    """`tool` returns the program etcd or etcdctl of a release, and `licenses` those of the code in such a program."""

    server: Path
    notices: str
    ca_bundle: Path
    tool: Callable[[str, str], Path]
    licenses: Callable[[str, str], str]


def general_name(version: str) -> str:
    return f"localhost/etched:{version}"


def kubeadm_name(version: str) -> str:
    """kubeadm appends /etcd to the repository, and takes the tag for etcd's version.

    It chooses flags by that version, and skips an upgrade to a lower one. As semantic versions, these tags are above
    kubeadm's own for the same release (3.7.5-0), and in the order of Etched's versions.
    """
    return f"localhost/etched/etcd:{ETCD_RELEASES[-1].removeprefix('v')}-etched.{version}"


def put(path: Path, content: Path | str, mode: int = 0o644) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if isinstance(content, Path):
        shutil.copyfile(content, path)
    else:
        path.write_text(content)
    path.chmod(mode)


def put_tool(root: Path, parts: Parts, tool: str, release: str, name: str) -> None:
    put(root / "usr/local/bin" / name, parts.tool(tool, release), 0o755)
    put(root / "usr/share/doc" / name / "LICENSE", parts.licenses(tool, release))


def lay_out_general(root: Path, parts: Parts) -> None:
    put(root / "usr/local/bin/etched", parts.server, 0o755)
    for name in ["etcd", "etcdutl"]:
        (root / "usr/local/bin" / name).symlink_to("etched")
    put_tool(root, parts, "etcdctl", ETCD_RELEASES[-1], "etcdctl")
    put(root / "etc/ssl/certs/ca-certificates.crt", parts.ca_bundle)
    put(root / "usr/share/doc/etched/LICENSE", CONTAINERFILE.parents[1] / "LICENSE")
    put(root / "usr/share/doc/etched/NOTICES", parts.notices)
    (root / "var/lib/etcd").mkdir(parents=True)
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)


def lay_out_kubeadm(root: Path, parts: Parts) -> None:
    """Adds etcd itself, which a member runs as its child until the cluster switches to Etched."""
    lay_out_general(root, parts)
    for release in ETCD_RELEASES:
        put_tool(root, parts, "etcd", release, "etcd-" + release.removeprefix("v").rpartition(".")[0])


def build(work: Path, name: str, archive: Path, arch: str, timestamp: int, containerfile: Path = CONTAINERFILE) -> None:
    """Writes the image of the files in `work`/root to `archive`. The rest of `work` is scratch space."""
    context = work / "context"
    (context / "empty").mkdir(parents=True)
    (work / "root").rename(context / "root")
    # A store of its own leaves the machine's images alone.
    buildah = ["buildah", f"--root={work}/store", f"--runroot={work}/run", "--storage-driver=vfs"]
    options = [f"--platform=linux/{arch}", f"--timestamp={timestamp}", "--isolation=chroot", "--quiet"]
    subprocess.run([*buildah, "build", *options, "--tag", name, "--file", containerfile, context], check=True, stdout=subprocess.DEVNULL)
    subprocess.run([*buildah, "push", "--quiet", name, f"docker-archive:{archive}:{name}"], check=True)
