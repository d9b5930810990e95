"""Installs what suites need. These functions run in the suite's process, so they may change its environment."""

import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

from kubelet import lab
from lib import programs
from lib.commands import BUILD, ROOT, run, show


def add_to_path(folder: Path) -> None:
    os.environ["PATH"] = f"{folder}{os.pathsep}{os.environ['PATH']}"


def apt(program: str, *packages: str) -> None:
    """The package has the program's name unless others are given."""
    if shutil.which(program):
        return
    packages = packages or (program,)
    if os.geteuid() != 0 or not shutil.which("apt-get"):
        sys.exit(f"run 'apt-get install {' '.join(packages)}' as root, or your system's equivalent")
    subprocess.call(["apt-get", "update", "-qq"])
    options = ["-qq", "--no-install-recommends", "-o", "DPkg::Lock::Timeout=300"]
    show("apt-get", "install", *options, *packages, DEBIAN_FRONTEND="noninteractive")


def conda(program: str, *packages: str) -> None:
    if not shutil.which(program):
        add_to_path(programs.conda(program, *packages or [program]).parent)


def rust_target(target: str) -> None:
    if not Path(run("rustc", "--print=target-libdir", f"--target={target}").strip()).is_dir():
        show(programs.find("rustup"), "target", "add", target)


def llvm_profdata() -> None:
    if not (Path(run("rustc", "--print=target-libdir").strip()).parent / "bin/llvm-profdata").exists():
        show(programs.find("rustup"), "component", "add", "llvm-tools")


def zigbuild() -> None:
    if not shutil.which("cargo-zigbuild"):
        # This brings zig as a Python module.
        folder = programs.pip("cargo-zigbuild")
        os.environ["PYTHONPATH"] = str(folder)
        add_to_path(folder / "bin")
    show("cargo-zigbuild", "zig", "cc", "--", "--version")


def etcd(releases: list[str], *tools: str) -> None:
    for release in releases:
        for tool in ["etcd", *tools]:
            programs.etcd_tool(tool, release)
    add_to_path(programs.etcd_folder(releases[-1]))


def kubernetes() -> None:
    if not all(map(shutil.which, ["kubeadm", "kube-apiserver", "kube-controller-manager", "kubectl"])):
        add_to_path(programs.conda("kube-apiserver", "kubernetes-server", "kubernetes-client").parent)


def browser() -> None:
    apt(os.environ.get("CHROMIUM", "chromium"), "chromium")
    apt("pngquant")
    apt("npm")
    if not (BUILD / "page/node_modules/playwright-core").exists():
        show("npm", "install", "--prefix", BUILD / "page", "--no-audit", "--no-fund", "playwright-core@1")


def namespaces() -> None:
    if os.geteuid() != 0 or platform.machine() != "x86_64" or not shutil.which("dpkg"):
        sys.exit("this is another user or system")
    show("unshare", "--mount", "--net", "--pid", "--fork", "true")


def containers() -> None:
    for program in ["runc", "podman", "buildah", "iptables", "curl", "openssl"]:
        apt(program)
    for helper in ["netavark", "aardvark-dns"]:
        apt(f"/usr/lib/podman/{helper}", helper)
    apt("ip", "iproute2")
    apt("systemd-analyze", "systemd")
    conda("docker-compose")


def kubelets() -> None:
    namespaces()
    lab.require_machine()
    for program in ["buildah", "curl"]:
        apt(program)
    apt("ip", "iproute2")
    apt("pgrep", "procps")
    programs.container_runtime()
    programs.kubernetes_release()


def history() -> None:
    if run("git", "rev-parse", "--is-shallow-repository").strip() == "true":
        sys.exit("run 'git fetch --unshallow'")
