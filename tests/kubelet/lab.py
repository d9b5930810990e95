"""Nodes that run containerd and a kubelet.

Each has its own cgroups, and its own network, mount, PID, UTS, IPC and cgroup namespaces. The machine's root and /proc/sys
are read-only in it. The nodes share a bridge in a namespace that has no way out, so labs do not see each other.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Self

from lib import programs
from lib.commands import eventually, run

from .archives import Image

CGROUPS = Path("/sys/fs/cgroup")
HIERARCHIES = ["cpu", "cpuacct", "cpuset", "memory", "devices", "freezer", "blkio", "pids", "systemd", "unified"]
PREFIX = "etched-lab-"
ENVIRONMENT = ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/tmp", "KUBECONFIG=/etc/kubernetes/admin.conf"]
# Ends a process even if the suite is killed. The kernel watches the thread that started it.
BOUND = ["setpriv", "--pdeathsig=KILL"]
JOIN_CGROUPS = 'while [ "$1" != -- ]; do echo $$ > "$1/cgroup.procs" || exit; shift; done; shift; exec "$@"'


def require_machine() -> None:
    if os.geteuid() != 0 or not all((CGROUPS / name / "cgroup.procs").exists() for name in HIERARCHIES):
        sys.exit(f"the nodes need root, and these cgroup v1 hierarchies in {CGROUPS}: {', '.join(HIERARCHIES)}")


def own_cgroups() -> list[Path]:
    """This process's cgroup in each hierarchy. A lab stays below them."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    paths = {name.removeprefix("name=") or "unified": path for _, name, path in lines}
    return [CGROUPS / name / paths[name].lstrip("/") for name in HIERARCHIES]


def make_cgroup(path: Path) -> Path:
    path.mkdir()
    for name in ["cpuset.cpus", "cpuset.mems"]:
        if (path / name).exists():
            (path / name).write_text((path.parent / name).read_text())
    return path


def remove_cgroup(path: Path) -> bool:
    """Fails while it has processes."""
    for folder, _, _ in path.walk(top_down=False):
        folder.rmdir()
    return True


def remove_abandoned_cgroups() -> None:
    """A suite that was killed leaves empty ones."""
    for parent in own_cgroups():
        for path in parent.glob(f"{PREFIX}*"):
            if not Path("/proc", path.name.removeprefix(PREFIX).partition("-")[0]).exists():
                with contextlib.suppress(OSError):
                    remove_cgroup(path)


class Node:
    """Node N is called nN. Its address is 10.77.0.1N, and its pods are in 10.244.N.0/24."""

    def __init__(self, lab: Lab, number: int) -> None:
        assert 1 <= number <= 9
        self.number, self.name, self.address = number, f"n{number}", f"10.77.0.1{number}"
        self.folder = lab.folder / self.name
        self.folder.mkdir(exist_ok=True)
        self.cgroups = [make_cgroup(parent / self.name) for parent in lab.cgroups]
        self.spawned: list[subprocess.Popen[bytes]] = []
        self.pid = 0
        boot = [Path(__file__).with_name("boot"), str(number), self.folder, lab.runtime, lab.kubernetes, *HIERARCHIES]
        unshare = ["unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--kill-child"]
        with open(self.folder / "boot.log", "wb") as log:
            self.process = subprocess.Popen(self.confined(*BOUND, "env", "-i", *ENVIRONMENT, *unshare, *boot),
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def connect(self, bridge: int) -> None:
        """Plugs the node into the bridge in the namespace of that process, and waits until it has booted."""
        log = self.folder / "boot.log"
        self.pid = int(eventually(f"the first process of {self.name}", lambda: run("pgrep", "--parent", str(self.process.pid))))
        link = ["nsenter", f"--target={bridge}", "--net", "ip", "link"]
        run(*link, "add", "name", f"to-{self.pid}", "type", "veth", "peer", "name", "eth0", "netns", str(self.pid))
        run(*link, "set", f"to-{self.pid}", "master", "lan", "up")
        eventually(f"{self.name} to boot", lambda: self.process.poll() is not None or "booted" in log.read_text())
        assert self.process.poll() is None, f"{self.name} did not boot:\n{log.read_text()}"
        eventually("containerd", lambda: self.run("ctr", "version"))

    def confined(self, *command: str | Path) -> list[str | Path]:
        return ["sh", "-c", JOIN_CGROUPS, "sh", *self.cgroups, "--", *command]

    def inside(self, *command: str | Path) -> list[str | Path]:
        """The command line that runs `command` in the node. Its directory is the node's /tmp."""
        enter = ["nsenter", f"--target={self.pid}", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--wdns=/tmp"]
        return self.confined(*enter, "env", "-i", *ENVIRONMENT, *command)

    def run(self, *command: str | Path, text: str | IO[bytes] = "", code: int = 0, seconds: float = 300) -> str:
        """The output of a command that must exit with `code`. `text` is its input."""
        source = {"input": text} if isinstance(text, str) else {"stdin": text}
        done = subprocess.run(self.inside("timeout", "--kill-after=5", str(seconds), *command), capture_output=True, text=True, **source)
        output = done.stdout[-4000:] + done.stderr[-4000:]
        assert done.returncode == code, f"{self.name}: {' '.join(map(str, command))} exited with {done.returncode}:\n{output}"
        return done.stdout + (done.stderr if code else "")

    def shell(self, script: str, code: int = 0, seconds: float = 300) -> str:
        return self.run("bash", "-euo", "pipefail", "-c", script, code=code, seconds=seconds)

    def kubectl(self, *arguments: str, text: str = "", code: int = 0, seconds: float = 300) -> str:
        return self.run("kubectl", *arguments, text=text, code=code, seconds=seconds)

    def spawn(self, name: str, *command: str | Path) -> None:
        """Runs a command until the node stops. Its output is in the node's /var/log."""
        with open(self.path(f"/var/log/{name}.log"), "ab") as log:
            self.spawned.append(subprocess.Popen(self.inside(*command), stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def path(self, inside: str) -> Path:
        """Where this process finds a file of the running node. Do not resolve the result."""
        return Path(f"/proc/{self.pid}/root{inside}")

    def install(self, program: Path) -> None:
        """Puts a program on the node's PATH."""
        shutil.copy(program, self.path("/usr/local/bin"))

    def load(self, *images: Image) -> None:
        for image in images:
            with open(image.archive, "rb") as archive:
                self.run("ctr", "--namespace=k8s.io", "images", "import", "-", text=archive)

    def tag(self, name: str, new_name: str) -> None:
        self.run("ctr", "--namespace=k8s.io", "images", "tag", "--force", name, new_name)

    def pod_log(self, pod: str) -> str:
        """The output of every container that the kubelet keeps of a pod, oldest first. It needs no API server."""
        files = sorted(self.folder.glob(f"log/pods/*_{pod}_*/*/*.log"), key=lambda file: file.stat().st_mtime)
        return "".join(file.read_text(errors="replace") for file in files)

    @contextlib.contextmanager
    def network(self) -> Iterator[None]:
        """The sockets that this thread opens meanwhile are the node's, so they reach its pods and services."""
        with open("/proc/thread-self/ns/net") as before, open(f"/proc/{self.pid}/ns/net") as own:
            os.setns(own, os.CLONE_NEWNET)
            try:
                yield
            finally:
                os.setns(before, os.CLONE_NEWNET)

    def stop(self) -> None:
        """Like a power cut, except that the page cache survives. Booting the same number again finds the files."""
        for process in [self.process, *self.spawned]:
            process.kill()
            process.wait()
        for cgroup in self.cgroups:
            eventually(f"the end of the processes in {cgroup}", lambda: remove_cgroup(cgroup))


class Lab:
    """Its nodes end with the `with` block. Their logs stay after a failure. Use it from the main thread."""

    def __init__(self, memory_gigabytes: int = 4) -> None:
        require_machine()
        self.memory_gigabytes = memory_gigabytes
        self.runtime, self.kubernetes = programs.container_runtime(), programs.kubernetes_release()
        self.nodes: list[Node] = []
        self.cgroups: list[Path] = []

    def __enter__(self) -> Self:
        for number in [signal.SIGTERM, signal.SIGHUP]:
            signal.signal(number, lambda received, _: sys.exit(f"ended by {signal.Signals(received).name}"))
        remove_abandoned_cgroups()
        self.folder = Path(tempfile.mkdtemp(prefix=f"{PREFIX}{os.getpid()}-"))
        script = "ip link add lan type bridge; ip address add 10.77.0.1/24 dev lan; ip link set lan up; echo up; exec sleep inf"
        self.bridge = subprocess.Popen([*BOUND, "unshare", "--net", "sh", "-ec", script], stdout=subprocess.PIPE)
        try:
            assert self.bridge.stdout and self.bridge.stdout.readline() == b"up\n", "cannot make the bridge"
            for parent in own_cgroups():
                self.cgroups.append(make_cgroup(parent / self.folder.name))
            (self.cgroups[HIERARCHIES.index("memory")] / "memory.limit_in_bytes").write_text(f"{self.memory_gigabytes}G")
        except BaseException:
            self.__exit__(None)
            raise
        return self

    def boot(self, number: int, *images: Image) -> Node:
        """A node with these images. Its kubelet starts when kubeadm has configured it."""
        self.nodes.append(node := Node(self, number))
        # On a busy machine, each node weighs as much as the two cores that kubeadm asks for. A starved one misses its deadlines.
        (self.cgroups[HIERARCHIES.index("cpu")] / "cpu.shares").write_text(str(2048 * len({it.number for it in self.nodes})))
        node.connect(self.bridge.pid)
        node.load(*images)
        return node

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        with contextlib.ExitStack() as steps:
            steps.callback(self.remove_files, bool(failure))
            for cgroup in self.cgroups:
                steps.callback(remove_cgroup, cgroup)
            steps.callback(self.bridge.wait)
            steps.callback(self.bridge.kill)
            for node in self.nodes:
                steps.callback(node.stop)

    def remove_files(self, keep_logs: bool) -> None:
        if keep_logs:
            for folder in self.folder.glob("n?/lib"):
                shutil.rmtree(folder)
            print(f"the logs of the nodes are in {self.folder}", file=sys.stderr)
        else:
            shutil.rmtree(self.folder)
