"""docs/operate/upgrade.md. The old and the new binary are the same build; tests/released/run uses a real old one."""

import json
import shutil

import cluster
from lab import Lab
from pages import REPOSITORY, Block, Page
from waiting import eventually


def check_rolling_upgrade(lab: Lab, page: Page) -> None:
    replace, health = page.under("Rolling upgrade", 2)
    cluster.start(lab.three)
    for machine in lab.three:
        machine.write_build("etched", "new")
        machine.run(replace)
        assert machine.running_build() == "new"
        cluster.assert_healthy(health, lab.three)
    cluster.assert_serves(lab.three)


def check_downgrade(lab: Lab, page: Page) -> None:
    enable, versions, cancel = page.under("Downgrade", 3)
    cluster.start(lab.three)
    has_command = "downgrade" in lab.a.run("etcdctl --help").out

    def run_or_call(block: Block, **request: str) -> None:
        if has_command:
            lab.a.retry(block)
        else:
            block.needs = "etcdctl 3.6"
            lab.a.client.call("maintenance/downgrade", **request)

    def storage_versions() -> list[str]:
        return [json.loads(line)["storage"] for line in lab.d.run(versions).out.splitlines() if line]

    run_or_call(enable, action="ENABLE", version="3.6")
    eventually("the storage version is 3.6", lambda: storage_versions() == ["3.6.0"] * 3)
    run_or_call(cancel, action="CANCEL")
    eventually("the storage version is 3.7", lambda: storage_versions() == ["3.7.0"] * 3)
    cluster.assert_serves(lab.three)


def check_upgrade_from_format_1(lab: Lab, page: Page) -> None:
    """On the directory that 0.1.0 wrote as a single member."""
    copy, replace, health = page.under("Upgrade from format 1", 3)
    shutil.unpack_archive(REPOSITORY / "tests/released/data/2f8634b/log-only.tar.xz", lab.a.home)
    lab.a.run("cp -a m0 /var/lib/etched")
    lab.a.configure("ETCD_NAME=m0")
    lab.a.write_build("etched", "new")
    lab.a.run(copy)
    lab.a.run(replace)
    # The recording has authentication enabled, and `--cluster` of etcdctl 3.4 does not log in.
    lab.a.retry("etcdctl --user root:secret auth disable")
    cluster.assert_healthy(health, [lab.a])
    assert lab.a.running_build() == "new"
    lab.a.run("diff -r m0 /var/lib/etched.format-1")
    assert lab.a.run("etcdctl get app/2/x --print-value-only").out == "txn\n"
