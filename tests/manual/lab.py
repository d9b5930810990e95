"""The machines a to d for one check, in a scratch directory and a loopback network of their own."""

import random
import socket
import tempfile
from dataclasses import dataclass
from pathlib import Path

import processes
from machine import Machine


@dataclass
class Programs:
    etched: Path
    sim: Path | None
    etcdctl: Path


def reserve_network() -> tuple[str, socket.socket]:
    """A network 127.X.Y that no other check uses while the socket is open."""
    for _ in range(100):
        network = f"127.{random.randrange(100, 250)}.{random.randrange(256)}"
        try:
            return network, socket.create_server((f"{network}.254", 2379))
        except OSError as error:
            failure = error
    raise OSError("port 2379 is not free on any loopback address; does a server listen on 0.0.0.0?") from failure


class Lab:
    def __init__(self, programs: Programs) -> None:
        self.programs = programs
        network, self.reservation = reserve_network()
        self.scratch = tempfile.TemporaryDirectory(prefix="etched-manual-", ignore_cleanup_errors=True)
        self.root = Path(self.scratch.name)
        variables = {f"MANUAL_{name.upper()}": str(path) for name, path in vars(programs).items() if path}
        self.machines = [Machine(name, self.root / name, network, variables) for name in "abcd"]
        self.a, self.b, self.c, self.d = self.machines
        self.three = self.machines[:3]

    def __enter__(self) -> "Lab":
        return self

    def __exit__(self, *_: object) -> None:
        for machine in self.machines:
            machine.systemd.close()
        processes.kill_all_in(self.root)
        self.reservation.close()
        self.scratch.cleanup()

    def log_tails(self) -> str:
        logs = {machine.name: (machine.root / "log").read_text(errors="replace") for machine in self.machines}
        return "".join(f"  {name}| {line[:400]}\n" for name, log in logs.items() for line in log.splitlines()[-8:])
