"""The image under podman: with deploy/compose.yaml, and with the pods of deploy/statefulset.yaml."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from lib.commands import eventually, passed, run
from lib.gateway import Gateway
from lib.programs import ETCD_RELEASES

NETWORK = "etched-install"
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


def start_pod(pod: dict[str, Any], image: str, volume: Path) -> None:
    """Runs the container of a StatefulSet's pod as Kubernetes would. The pod has the name of its volume."""
    container, user, name = pod["containers"][0], pod["securityContext"], volume.name
    (volume / "lost+found").mkdir(parents=True, exist_ok=True)
    os.chown(volume, 0, user["fsGroup"])
    volume.chmod(0o2775)
    fields = {"metadata.name": name, "metadata.namespace": "default"}
    values = {it["name"]: fields[it["valueFrom"]["fieldRef"]["fieldPath"]] for it in container["env"]}
    command = [re.sub(r"\$\((\w+)\)", lambda found: values[found[1]], word) for word in container["command"]]
    options = [f"--name={name}", f"--network={NETWORK}", f"--network-alias={name}.etched"]
    options += [f"--user={user['runAsUser']}:{user['runAsGroup']}", "--cap-drop=all", "--read-only", "--read-only-tmpfs=false"]
    options.append(f"--volume={volume}:{container['volumeMounts'][0]['mountPath']}")
    run("podman", "run", "--detach", *options, image, *command)


def check_pods(work: Path, image: str, stateful_set: dict[str, Any]) -> None:
    pod = stateful_set["spec"]["template"]["spec"]
    names = [f"etched-{number}" for number in range(stateful_set["spec"]["replicas"])]

    def wait_until_ready(name: str) -> None:
        container = pod["containers"][0]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        address = run("podman", "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name).strip()
        for probe in (container[kind + "Probe"]["httpGet"] for kind in ["startup", "liveness", "readiness"]):
            url = f"http://{address}:{ports[probe['port']]}{probe['path']}"
            eventually(url, lambda: run("curl", "--noproxy", "*", "--fail", "--silent", "--max-time", "5", url))
        assert etcdctl(name, "get", "key", "--print-value-only") == "value"

    run("podman", "network", "create", NETWORK)
    for name in names:
        start_pod(pod, image, work / name)
    eventually("a put", lambda: etcdctl(names[0], "put", "key", "value"))
    for name in names:
        run("podman", "rm", "--force", name)
        if name == names[-1]:
            shutil.rmtree(work / name)
        start_pod(pod, image, work / name)
        wait_until_ready(name)
    assert len(json.loads(etcdctl(names[0], "member", "list", "--write-out=json"))["members"]) == len(names)
    passed("the StatefulSet's pods form a cluster, and survive new addresses and a lost volume")
