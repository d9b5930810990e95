"""docs/operate/backup.md"""

import re
import shutil
import time

import cluster
from lab import Lab
from pages import Block, Page
from waiting import eventually


def restore_cluster(lab: Lab, page: Page, restore: Block, placeholders: dict[str, str]) -> None:
    """Follows "Restore a cluster", with the given block as step 2."""
    stop, _, start, health = page.under("Restore a cluster", 4)
    old_id, old_revision = lab.a.client.header("cluster_id"), lab.a.client.header("revision")
    for machine in lab.three:
        machine.run(stop)
        assert not machine.service.is_running()
    for machine in lab.three:
        machine.run(restore, True, **placeholders)
    for machine in lab.three:
        machine.run(start)
        assert machine.service.owns(machine.path("/var/lib/etched-new"))
        assert machine.path("/var/lib/etched.~1~/member").is_dir()
    cluster.assert_healthy(health, lab.three)
    cluster.assert_serves(lab.three)
    assert lab.a.client.header("cluster_id") != old_id
    assert lab.a.client.header("revision") > 1_000_000_000
    assert lab.a.client.is_compacted(old_revision)


def check_snapshot_and_restore(lab: Lab, page: Page) -> None:
    save, status = page.under("Save a snapshot", 2)
    cluster.start(lab.three)
    lab.a.run(save)
    assert str(lab.a.client.header("revision")) in re.findall(r"\w+", lab.a.run(status).out)
    lab.a.client.put("key", "written after the snapshot")
    for machine in [lab.b, lab.c]:
        shutil.copy(lab.a.path("backup.db"), machine.home)
    restore_cluster(lab, page, page.under("Restore a cluster", 4)[1], {})


def check_continuous_backup(lab: Lab, page: Page) -> None:
    create_key, settings, status = page.under("Continuous backup", 3)
    (restore,) = page.under("Restore to a point in time", 1)
    cluster.start(lab.three)
    lab.a.run(create_key)
    key = lab.a.path("/etc/etched/backup.key")
    assert lab.a.service.owns(key) and key.stat().st_mode & 0o777 == 0o600
    lab.a.run("mkdir -p /mnt/backup/etched")
    for machine in [lab.b, lab.c]:
        shutil.copytree(key.parent, machine.path("/etc/etched"))
    for machine in lab.three:
        machine.configure(settings)
        machine.service.restart()

    def wait_for_upload(revision: int) -> None:
        trial = f"etched util backup restore file:///mnt/backup/etched --at={revision} --data-dir=trial{revision}"
        lab.a.retry(f"{trial} --backup-key-file=/etc/etched/backup.key")
        assert lab.a.attempt(f"{trial}-without-key").code != 0, "the backup is not encrypted"

    wait_for_upload(lab.a.client.put("key", "kept"))
    moment = int(time.time()) + 2
    eventually("the moment to restore has passed", lambda: time.time() > moment + 1)
    mistake = lab.a.client.put("key", "a mistake")
    wait_for_upload(mistake)
    assert str(mistake) in re.findall(r"\w+", lab.a.run(status).out)
    (verify,) = page.under("Verify a backup", 1)
    assert str(mistake) in re.findall(r"\w+", lab.a.run(verify).out)
    (check,) = page.under("Check the backup", 1)
    assert str(mistake) in re.findall(r"\w+", lab.a.run(check).out)
    at = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))
    restore_cluster(lab, page, restore, {"2026-01-31T12:00:00Z": at})
