"""The images under podman, and deploy/compose.yaml."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lib.commands import eventually, passed, run
from lib.gateway import Gateway
from lib.programs import ETCD_RELEASES

ENGINE = """[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "{work}/networks"
"""
STORAGE = """[storage]
driver = "vfs"
graphroot = "{work}/store"
runroot = "{work}/run"
"""


@contextmanager
def podman(work: Path, archive: Path) -> Iterator[str]:
    """Gives podman a store of its own, with the image in `archive`. Yields the image's name."""
    for variable, text in {"CONTAINERS_CONF": ENGINE, "CONTAINERS_STORAGE_CONF": STORAGE}.items():
        (work / variable).write_text(text.format(work=work))
        os.environ[variable] = str(work / variable)
    try:
        yield run("podman", "load", "--quiet", "--input", archive).split()[-1]
    except AssertionError:
        for container in run("podman", "ps", "--all", "--quiet").split():
            subprocess.run(["podman", "logs", "--tail=10", container], check=False)
        raise
    finally:
        run("podman", "rm", "--all", "--force", "--time=0")


def etcdctl(container: str, *arguments: str) -> str:
    return run("podman", "exec", container, "etcdctl", *arguments).strip()


def check_image(image: str) -> None:
    run("podman", "run", "--detach", "--network=none", "--name=alone", image)
    eventually("a healthy member", lambda: "true" in etcdctl("alone", "endpoint", "health", "--write-out=json"))
    bundle = subprocess.check_output(["podman", "cp", "alone:/etc/ssl/certs/ca-certificates.crt", "-"])
    assert b"BEGIN CERTIFICATE" in bundle
    revision = json.loads(etcdctl("alone", "put", "key", "value", "--write-out=json"))["header"]["revision"]
    etcdctl("alone", "snapshot", "save", "/tmp/snapshot.db")
    status = run("podman", "exec", "alone", "etcdutl", "snapshot", "status", "/tmp/snapshot.db", "--write-out=json")
    assert json.loads(status)["revision"] == revision, status
    run("podman", "exec", "alone", "etcdutl", "snapshot", "restore", "/tmp/snapshot.db", "--data-dir=/tmp/restored")
    run("podman", "stop", "alone")
    assert run("podman", "wait", "alone").strip() == "0"
    passed("the image runs as etcd's does, serves a probe that execs etcdctl, answers to etcdutl, and has a CA bundle")


def check_kubeadm_image(archive: Path) -> None:
    """tests/kubelet/kubeadm runs it under kubeadm."""
    image = run("podman", "load", "--quiet", "--input", archive).split()[-1]
    assert re.fullmatch(r"localhost/etched/etcd:3\.\d+\.\d+-etched\.\d+\.\d+\.\d+", image), image
    run("podman", "create", "--network=none", "--name=for-kubeadm", image)
    for release in ETCD_RELEASES:
        name = "etcd-" + release.removeprefix("v").rpartition(".")[0]
        version = run("podman", "run", "--rm", "--network=none", image, name, "--version")
        assert f"etcd Version: {release.removeprefix('v')}\n" in version and "Etched" not in version, version
        assert b"Apache License" in subprocess.check_output(["podman", "cp", f"for-kubeadm:/usr/share/doc/{name}/LICENSE", "-"])
    assert "Etched Version" in run("podman", "run", "--rm", "--network=none", image, "etcd", "--version")
    passed("the image for kubeadm has Etched as etcd, and each release of etcd with its license")


def check_compose(work: Path, image: str) -> None:
    variables = {"DOCKER_HOST": f"unix://{work}/podman.sock", "ETCHED_IMAGE": image}
    service = subprocess.Popen(["podman", "system", "service", "--time=0", variables["DOCKER_HOST"]], stderr=subprocess.DEVNULL)

    def compose(*arguments: str) -> str:
        return run("docker-compose", "-f", "deploy/compose.yaml", *arguments, **variables)

    try:
        compose("config", "--quiet")
        eventually("podman's socket", (work / "podman.sock").exists)
        compose("up", "--detach")
        a, b, c = (Gateway(f"http://127.0.0.1:{port}") for port in [2379, 22379, 32379])
        eventually("a put", lambda: a.put("key", "value"))
        for name in "abc":
            eventually("the health check", lambda: run("podman", "healthcheck", "run", f"etched-{name}-1") == "")
            process = run("podman", "inspect", "--format={{.State.Pid}}", f"etched-{name}-1").strip()
            assert Path("/proc", process).stat().st_uid != 0
        compose("down")
        compose("up", "--detach")
        assert b.contents() == c.contents() == {"key": "value"}
        compose("down", "--volumes")
    finally:
        service.terminate()
    passed("Compose starts three healthy members that are not root, and whose data outlives their containers")
