"""Builds or downloads the programs that the scripts run, below the target directory."""

import json
import shutil
import sys
from pathlib import Path

from .commands import BUILD, run, show

# deploy/images.py has the same list.
ETCD_RELEASES = ["v3.5.37", "v3.6.18", "v3.7.5"]
ETCD_RELEASE = ETCD_RELEASES[-1]
KUBERNETES = "k8s.io/apiserver@v0.37.2"
KUBERNETES_RELEASE = "1.34.3"
CERT_MANAGER = "github.com/cert-manager/cert-manager@v1.22.0"
PROMETHEUS_OPERATOR = "github.com/prometheus-operator/prometheus-operator@v0.96.0"
VITESS = "vitess.io/vitess@v0.24.4"
LAUNCHER = Path(__file__).with_name("launch.go")


def find(program: str) -> Path:
    return Path(shutil.which(program) or sys.exit(f"{program} is not installed, or is not executable")).absolute()


def server(given: list[str], profile: str = "release") -> Path:
    """The given program, or a build of Etched if there is none."""
    if len(given) > 1 or given and given[0].startswith("-"):
        sys.exit(sys.modules["__main__"].__doc__)
    if given:
        return find(given[0])
    show("cargo", "build", f"--profile={profile}", "-p", "etched", "--bin", "etched")
    return BUILD / profile.replace("dev", "debug") / "etched"


def go_build(name: str, modules: list[str], sources: dict[str, str], package: str = ".") -> Path:
    """Builds a program in a module of its own, which has the files `sources` and requires `modules`."""
    go, work = find("go"), BUILD / "go" / name
    work.mkdir(parents=True, exist_ok=True)
    for stale in work.glob("*.go"):
        stale.unlink()
    for file, text in (sources | {"go.mod": "module program\n"}).items():
        (work / file).write_text(text)
    run(go, "get", *modules, cwd=work)
    show(go, "build", "-mod=mod", "-buildvcs=false", "-o", "program", package, cwd=work)
    return work / "program"


def go_test_program(folder: Path, module: str, *helpers: str, release: str = ETCD_RELEASE) -> Path:
    """Builds the Go files in `folder` with one of etcd's modules, the launcher, and the files `helpers` beside it."""
    sources = {file.name: file.read_text() for file in [*folder.glob("*.go"), LAUNCHER, *map(LAUNCHER.with_name, helpers)]}
    return go_build(folder.name, [f"go.etcd.io/etcd/{module}/v3@{release}"], sources)


def go_source(module: str) -> Path:
    return Path(json.loads(run(find("go"), "mod", "download", "-json", module, cwd=Path("/")))["Dir"])


def etcd_folder(release: str = ETCD_RELEASE) -> Path:
    return BUILD / f"etcd-{release}/bin"


def etcd_tool(name: str, release: str = ETCD_RELEASE) -> Path:
    """etcd, etcdctl or etcdutl."""
    tool, package = etcd_folder(release) / name, f"go.etcd.io/etcd/{'server' if name == 'etcd' else name}/v3"
    if not tool.exists():
        tool.parent.mkdir(parents=True, exist_ok=True)
        go_build(f"{name}-{release}", [f"{package}@{release}"], {}, package).rename(tool)
    return tool


def etcd_benchmark() -> Path:
    """etcd's benchmark client."""
    tool, module = etcd_folder() / "benchmark", "go.etcd.io/etcd/v3"
    if not tool.exists():
        tool.parent.mkdir(parents=True, exist_ok=True)
        go_build(f"benchmark-{ETCD_RELEASE}", [f"{module}@{ETCD_RELEASE}"], {}, f"{module}/tools/benchmark").rename(tool)
    return tool


def conda(program: str, *packages: str) -> Path:
    prefix = BUILD / program
    if not (prefix / "bin" / program).exists():
        show(find("micromamba"), "create", "--quiet", "-y", "-p", prefix, "-c", "conda-forge", *packages)
    return prefix / "bin" / program


def helm() -> Path:
    return Path(shutil.which("helm") or conda("helm", "kubernetes-helm"))


def pip(package: str, version: str = "") -> Path:
    """Returns the folder for PYTHONPATH."""
    folder = BUILD / "pip" / sys.implementation.cache_tag / package
    if not folder.exists():
        show(sys.executable, "-m", "pip", "install", "--quiet", "--target", folder, package + version)
    return folder


def debian(name: str, *packages: str) -> Path:
    """The root of Debian packages. They are unpacked, because installing them starts services."""
    folder = BUILD / name
    if not (folder / "usr").exists():
        unfinished = folder.with_name(f"{name}.unfinished")
        unfinished.mkdir(parents=True, exist_ok=True)
        show(find("apt-get"), "download", "-qq", *packages, cwd=unfinished)
        for package in unfinished.glob("*.deb"):
            run("dpkg-deb", "--extract", package, unfinished)
        shutil.rmtree(folder, ignore_errors=True)
        unfinished.rename(folder)
    return folder


def debian_etcd() -> Path:
    """etcd 3.4 from Debian 12."""
    return debian("etcd-debian", "etcd-server", "etcd-client") / "usr/bin/etcd"


def prometheus() -> Path:
    """promtool is beside it."""
    return debian("prometheus", "prometheus") / "usr/bin/prometheus"


def jsonnet() -> Path:
    return debian("jsonnet", "jsonnet") / "usr/bin/jsonnet"


def kubernetes_release() -> Path:
    """The folder with kubeadm, kubectl, the kubelet and the servers."""
    return conda("kubelet", *(f"kubernetes-{part}={KUBERNETES_RELEASE}" for part in ["server", "node", "client"])).parent


def container_runtime() -> Path:
    """The root of containerd, and of the programs with which it and kube-proxy set up networks."""
    tools = ["containerd", "runc", "containernetworking-plugins", "iptables", "nftables", "conntrack"]
    libraries = ["ip4tc2", "ip6tc2", "xtables12", "nftables1", "nftnl11", "netfilter-conntrack3", "nfnetlink0", "jansson4", "edit2"]
    return debian("containerd", *tools, *(f"lib{name}" for name in libraries))
