"""docs/operate/upgrade.md. The old and the new binary are the same build; tests/released/run uses a real old one."""

import json
import shutil

import cluster
from lab import Lab
from machine import Machine
from pages import REPOSITORY, Block, Page
from waiting import eventually


def install(machine: Machine, page: Page) -> None:
    _, from_tarball = page.under("Install a release", 2)
    machine.write_build("etched", "new")
    machine.run(from_tarball)


def downgrade(lab: Lab, block: Block, **request: str) -> None:
    """Runs the block, or makes its request if etcdctl is too old."""
    if "downgrade" in lab.a.run("etcdctl --help").out:
        lab.a.retry(block)
    else:
        block.needs = "etcdctl 3.6"
        lab.a.client.call("maintenance/downgrade", **request)


def cluster_version(machine: Machine) -> str:
    return str(json.loads(machine.client.request("/version")[1])["etcdcluster"])


def check_rolling_upgrade(lab: Lab, page: Page) -> None:
    restart, health = page.under("Rolling upgrade", 2)
    enable, cancel = page.under("Keep the way back open", 2)
    cluster.start(lab.three)
    downgrade(lab, enable, action="ENABLE", version="3.6")
    for machine in lab.three:
        install(machine, page)
        machine.run(restart)
        assert machine.running_build() == "new"
        cluster.assert_healthy(health, lab.three)
    assert cluster_version(lab.a) == "3.6.0"
    downgrade(lab, cancel, action="CANCEL")
    eventually("the downgrade has ended", lambda: cluster_version(lab.a) == "3.7.0")
    cluster.assert_serves(lab.three)


def check_downgrade(lab: Lab, page: Page) -> None:
    enable, versions, cancel = page.under("Downgrade", 3)
    cluster.start(lab.three)

    def storage_versions() -> list[str]:
        return [json.loads(line)["storage"] for line in lab.d.run(versions).out.splitlines() if line]

    downgrade(lab, enable, action="ENABLE", version="3.6")
    eventually("the storage version is 3.6", lambda: storage_versions() == ["3.6.0"] * 3)
    downgrade(lab, cancel, action="CANCEL")
    eventually("the storage version is 3.7", lambda: storage_versions() == ["3.7.0"] * 3)
    cluster.assert_serves(lab.three)


def check_upgrade_from_format_1(lab: Lab, page: Page) -> None:
    """On the directory that 0.1.0 wrote as a single member."""
    copy, start, health = page.under("Upgrade from format 1", 3)
    shutil.unpack_archive(REPOSITORY / "tests/released/data/2f8634b/log-only.tar.xz", lab.a.home)
    lab.a.run("cp -a m0 /var/lib/etched")
    lab.a.configure("ETCD_NAME=m0")
    lab.a.run(copy)
    install(lab.a, page)
    lab.a.run(start)
    # The recording has authentication enabled, and `--cluster` of etcdctl 3.4 does not log in.
    lab.a.retry("etcdctl --user root:secret auth disable")
    cluster.assert_healthy(health, [lab.a])
    assert lab.a.running_build() == "new"
    lab.a.run("diff -r m0 /var/lib/etched.format-1")
    assert lab.a.run("etcdctl get app/2/x --print-value-only").out == "txn\n"
