"""docs/operate/move-from-etcd.md, on the recorded directory of a single etcd member.

No etcd runs here. tests/takeover/run and tests/runbooks/with-etcd move running clusters.
"""

import shutil

import cluster
from lab import Lab
from machine import Machine
from pages import REPOSITORY, Page

# The recorded member's name, and the value of its `key`.
NAME, VALUE = "m0", "saved"


def unpack_etcd(machine: Machine, *settings: str) -> None:
    shutil.copy(REPOSITORY / "tests/runbooks/etcd-3.7.tar.gz", machine.home)
    machine.run("tar xf etcd-3.7.tar.gz single; mv single /var/lib/etcd")
    machine.path("/etc/etcd.conf").write_text("\n".join([f"ETCD_NAME={NAME}", *settings]))


def check_take_over(lab: Lab, page: Page) -> None:
    _, replace, ready, health = page.under("Take over a cluster", 4)
    unpack_etcd(lab.a, "ETCD_TAKE_OVER_ETCD=true")
    lab.a.run("echo 'the binary of etcd' > /usr/local/bin/etcd")
    lab.a.write_build("etched", "new")
    lab.a.run(replace)
    assert lab.a.path("/usr/local/bin/etcd.orig").read_text() == "the binary of etcd\n"
    lab.a.retry(ready)
    cluster.assert_healthy(health, [lab.a])
    assert lab.a.client.get("key") == VALUE


def check_migrate(lab: Lab, page: Page) -> None:
    _, stop, migrate, start = page.under("Migrate to a new cluster", 4)
    unpack_etcd(lab.a)
    lab.a.configure(f"ETCD_NAME={NAME}")
    for block in [stop, migrate, start]:
        lab.a.run(block)
    assert lab.a.client.get("key") == VALUE


def check_lost_member(lab: Lab, page: Page) -> None:
    (migrate,) = page.under("If a member is lost during the switch", 1)
    shutil.copy(REPOSITORY / "tests/runbooks/etcd-3.7.tar.gz", lab.a.home)
    lab.a.run("tar xf etcd-3.7.tar.gz d0 d1; mv d0 /var/lib/etcd; mv d1 /var/lib/etcd-b")
    report = lab.a.run(migrate).out
    assert "has every acknowledged write" in report and f"for member {NAME}" in report, report


def check_commands_for_etcd(lab: Lab, page: Page) -> None:
    """Etched answers in etcd's place."""
    compact, status = page.under("Take over a cluster", 4)[0], page.under("Migrate to a new cluster", 4)[0]
    cluster.start([lab.a, lab.b])
    revision = lab.a.client.put("key", "kept")
    lab.a.run(compact)
    assert lab.a.client.is_compacted(revision - 1)
    table = lab.a.run(status).out
    assert "RAFT APPLIED INDEX" in table and lab.b.address in table, table


def check_export(lab: Lab, page: Page) -> None:
    export, _ = page.under("Return to etcd", 2)
    cluster.start([lab.a])
    revision = lab.a.client.header("revision")
    lab.a.service.stop()
    lab.a.run("mv /var/lib/etched /var/lib/etcd")
    lab.a.run(export)
    member = "--name=a --initial-advertise-peer-urls=http://10.0.0.1:2380 --initial-cluster=a=http://10.0.0.1:2380"
    lab.a.run(f"etched util snapshot restore export.db --data-dir=/var/lib/etched --bump-revision=0 {member}")
    lab.a.service.start()
    assert (lab.a.client.get("key"), lab.a.client.header("revision")) == ("kept", revision)
