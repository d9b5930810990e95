"""The clusters that runbooks begin with, and what must be true of a cluster afterwards."""

import uuid

from machine import Machine
from pages import Block
from waiting import eventually


def peer_url(machine: Machine) -> str:
    return f"http://{machine.address}:2380"


def configure(machines: list[Machine], *settings: str) -> None:
    """bin/etched supplies each machine's own URLs."""
    members = ",".join(f"{machine.name}={peer_url(machine)}" for machine in machines)
    for machine in machines:
        machine.configure("\n".join([f"ETCD_NAME={machine.name}", f"ETCD_INITIAL_CLUSTER={members}", *settings]))


def start(machines: list[Machine], *settings: str) -> None:
    """Starts a new cluster in which `key` is `kept`."""
    configure(machines, *settings)
    for machine in machines:
        machine.service.start(wait=False)
    machines[0].client.put("key", "kept")
    assert_serves(machines)


def register(new: Machine, through: Machine, *flags: str) -> None:
    """Adds a member and writes its settings."""
    added = through.retry(f"etcdctl member add {new.name} --peer-urls={peer_url(new)} {' '.join(flags)}")
    new.configure("\n".join(line.replace('"', "") for line in added.out.splitlines() if line.startswith("ETCD_")))


def assert_serves(machines: list[Machine], value: str | None = "kept") -> None:
    """The machines, and no others, are one cluster that takes writes and has the value in `key`."""
    probe = str(uuid.uuid4())
    machines[-1].client.put("probe", probe)
    for machine in machines:
        assert machine.client.get("probe") == probe, f"{machine.name} is in another cluster"
        assert (found := machine.client.get("key")) == value, f"{machine.name} has {found}, not {value}"
    names = {machine.name for machine in machines}
    eventually(f"the members are {names}", lambda: set(machines[0].client.members()) == names)


def assert_healthy(health: Block, machines: list[Machine]) -> None:
    """Runs a page's health check on the first machine until it passes for all of them."""

    def reports_all() -> bool:
        result = machines[0].run(health)
        return all(f"{machine.address}:2379 is healthy" in result.out + result.err for machine in machines)

    eventually(f"{health.place} reports every member as healthy", reports_all)
