"""docs/operate/recover.md"""

import json
import re
import shutil

import cluster
from client import encode
from lab import Lab
from pages import Page
from waiting import eventually


def check_quorum_loss(lab: Lab, page: Page) -> None:
    stop, link_log, compare, create, start = page.under("Quorum loss", 5)
    lab.a.configure("ETCD_WAL_DIR=/var/lib/wal")
    cluster.start(lab.three)
    old_id = lab.a.client.header("cluster_id")
    # Of the two survivors, only c has the last write.
    lab.a.run(stop)
    assert not lab.a.service.is_running()
    lab.c.client.put("key", "newest")
    lab.b.service.kill()
    lab.c.run(stop)

    lab.a.run("mkdir /old; cp -a /var/lib/etched /old/a; cp -a /var/lib/wal /old/a-wal")
    lab.a.run("mv /var/lib/wal /var/lib/wal.gone; sed -i /^ETCD_WAL_DIR=/d /etc/etched.conf")
    shutil.move(lab.c.path("/var/lib/etched"), lab.a.path("/old/c"))
    lab.a.run(link_log)
    assert str(lab.a.path("/old/c")) in lab.a.run(compare).out
    lab.a.run(create)
    lab.a.run(start)
    assert lab.a.service.owns(lab.a.path("/var/lib/etched-new"))
    cluster.assert_serves([lab.a], "newest")
    assert lab.a.client.header("cluster_id") != old_id
    assert lab.a.client.header("revision") > 1_000_000_000
    cluster.register(lab.c, lab.a)
    lab.c.service.start()
    cluster.assert_serves([lab.a, lab.c], "newest")


def check_force_a_new_cluster(lab: Lab, page: Page) -> None:
    force, remove_flag = page.under("Force a new cluster", 2)
    cluster.start(lab.three)
    old_id = lab.a.client.header("cluster_id")
    for machine in lab.three:
        machine.service.stop()
    lab.a.run(force)
    cluster.assert_serves([lab.a])
    assert lab.a.client.header("revision") > 1_000_000_000
    forced = lab.a.service.process
    lab.a.run(remove_flag)
    assert lab.a.service.process is not forced
    assert lab.a.client.header("cluster_id") == old_id
    lab.b.run("rm -r /var/lib/etched")
    cluster.register(lab.b, lab.a)
    lab.b.service.start()
    # With the flag still set, this would remove b again.
    lab.a.service.restart()
    assert set(lab.a.client.members()) == {"a", "b"}
    cluster.assert_serves([lab.a, lab.b])


def check_corrupt_log(lab: Lab, page: Page) -> None:
    stop, inspect, truncate, start = page.under("Corrupt log", 4)
    cluster.start([lab.a])
    # Twice, because the stamp of a sector may split the text.
    lab.a.client.put("lost", "damaged damaged")
    lab.a.client.put("key", "written after the damage")
    lab.a.service.stop()
    with open(min(lab.a.path("/var/lib/etched/member/wal").glob("*.log")), "r+b") as segment:
        segment.seek(segment.read(1 << 20).index(b"damaged"))
        segment.write(b"D")
    lab.a.service.start(wait=False)
    assert lab.a.service.exit_code() == 1

    lab.a.run(stop)
    dump = lab.a.attempt(inspect)
    assert dump.code == 1 and "damage" in [json.loads(line)["kind"] for line in dump.out.splitlines()], dump
    lab.a.run(truncate)
    lab.a.run(start)
    cluster.assert_serves([lab.a])
    assert lab.a.client.get("lost") is None
    assert lab.a.client.header("revision") > 1_000_000_000
    assert '"damage"' in lab.a.attempt("etched util log dump /var/lib/etched/member/uncut-log-1").out


def check_no_majority_agrees(lab: Lab, page: Page) -> None:
    """The alarm is raised through the API. The members do not really differ."""
    compare, disarm = page.under("No majority agrees", 2)
    cluster.start(lab.three)
    member = lab.a.client.header("member_id")
    lab.a.client.call("maintenance/alarm", action="ACTIVATE", alarm="CORRUPT", memberID=member)
    assert lab.a.client.code("kv/put", key=encode("blocked")) != 0

    def equal_hashes() -> bool:
        hashes = re.findall(r":2379, (\d+)", lab.a.run(compare).out)
        return len(hashes) == 3 and len(set(hashes)) == 1

    eventually("the three members report one hash", equal_hashes)
    lab.a.retry(disarm)
    assert not lab.a.client.alarms()
    cluster.assert_serves(lab.three)
