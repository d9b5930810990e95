"""docs/operate/tls.md"""

import shutil

import cluster
from certificates import Authority
from lab import Lab
from machine import Machine
from pages import Page

PEER_USAGE = "serverAuth,clientAuth"


def issue_all(ca: Authority, machine: Machine) -> None:
    for name, usage in {"server": "serverAuth", "peer": PEER_USAGE, "client": "clientAuth"}.items():
        ca.issue(machine, name, usage)


def accepts(machine: Machine, port: int, certificate: str | None, ca: str = "ca.pem") -> bool:
    identity = f"--cert {certificate}.pem --key {certificate}.key" if certificate else ""
    return machine.attempt(f"curl -f --cacert {ca} {identity} https://{machine.address}:{port}/version").code == 0


def check_mutual_tls_and_rotation(lab: Lab, page: Page) -> None:
    start, health = page.under("Set up mutual TLS", 2)
    add_ca, remove_ca = page.under("Rotate the CA", 2)
    old, new = Authority(lab.root, "old"), Authority(lab.root, "new")
    for machine in lab.three:
        issue_all(old, machine)
        for ca, file in [(old, "ca.pem"), (old, "old-ca.pem"), (new, "new-ca.pem")]:
            shutil.copy(ca.certificate, machine.path(file))
        machine.launch(start, own=True)
    for machine in lab.three:
        machine.retry("curl -f --cacert ca.pem --cert client.pem --key client.key https://localhost:2379/readyz")
    cluster.assert_healthy(health, [lab.a])
    old.issue(lab.a, "old-client", "clientAuth")
    new.issue(lab.a, "new-client", "clientAuth")

    def assert_accepted(*expected: str) -> None:
        for port in [2379, 2380]:
            accepted = tuple(name for name in [None, "old-client", "new-client"] if accepts(lab.a, port, name))
            assert accepted == expected, f"port {port} accepts {accepted}"

    assert_accepted("old-client")
    for machine in lab.three:
        machine.run(add_ca)
    assert_accepted("old-client", "new-client")
    for machine in lab.three:
        issue_all(new, machine)
    for machine in lab.three:
        machine.run(remove_ca)
    assert_accepted("new-client")
    cluster.assert_healthy(health, [lab.a])


def check_enable_peer_tls(lab: Lab, page: Page) -> None:
    both_schemes, update, only_https = page.under("Enable peer TLS without downtime", 3)
    ca = Authority(lab.root, "ca")
    cluster.start(lab.three)
    for machine in lab.three:
        ca.issue(machine, "/etc/etched/peer", PEER_USAGE)
        shutil.copy(ca.certificate, machine.path("/etc/etched/ca.pem"))
        machine.configure(both_schemes, own=True)
        machine.service.restart()
        machine.run(f"curl -f {cluster.peer_url(machine)}/version")
        cluster.assert_serves(lab.three)
    for machine in lab.three:
        machine.retry(update, ID=machine.client.member_id(), **{"10.0.0.1": machine.address})
        cluster.assert_serves(lab.three)
    for machine in lab.three:
        machine.configure(only_https, own=True)
        machine.service.restart()
        cluster.assert_serves(lab.three)
    for machine in lab.three:
        assert lab.a.client.members()[machine.name]["peerURLs"] == [f"https://{machine.address}:2380"]
        assert accepts(machine, 2380, "/etc/etched/peer", "/etc/etched/ca.pem")
        assert not accepts(machine, 2380, None, "/etc/etched/ca.pem")
        assert machine.attempt(f"curl -f {cluster.peer_url(machine)}/version").code != 0
