"""docs/operate/space.md"""

import cluster
from client import Client, encode
from lab import Lab
from pages import Page
from waiting import eventually

QUOTA = "ETCD_QUOTA_BACKEND_BYTES=1000000"
TENTH_OF_QUOTA = "x" * 100_000
RESOURCE_EXHAUSTED = 8


def check_periodic_compaction(lab: Lab, page: Page) -> None:
    periodic, _ = page.under("Compaction", 2)
    lab.a.configure(periodic)
    cluster.start([lab.a])
    lab.a.configure(periodic, False, **{"30m": "1s"})
    lab.a.service.restart()
    revision = lab.a.client.put("key", "kept")
    eventually("the history is compacted", lambda: lab.a.client.is_compacted(revision - 1))


def check_compaction_by_revision(lab: Lab, page: Page) -> None:
    _, by_revision = page.under("Compaction", 2)
    lab.a.configure(by_revision)
    cluster.start([lab.a], QUOTA)
    lab.a.configure(by_revision, False, **{"10000": "3"})
    lab.a.service.restart()
    # Above 80% of the quota, the compaction does not wait five minutes.
    revisions = [lab.a.client.put("large", TENTH_OF_QUOTA) for _ in range(9)]
    eventually("the history is compacted", lambda: lab.a.client.is_compacted(revisions[0]))
    assert not lab.a.client.is_compacted(revisions[-3])


def check_defragmentation(lab: Lab, page: Page) -> None:
    (defragment,) = page.under("Defragmentation", 1)
    cluster.start(lab.three)
    checkpoints = [machine.path("/var/lib/etched/member/checkpoint") for machine in lab.three]
    assert not any((checkpoint / "manifest").exists() for checkpoint in checkpoints)
    lab.a.retry(defragment)
    assert all((checkpoint / "manifest").exists() for checkpoint in checkpoints)
    cluster.assert_serves(lab.three)


def put_large(client: Client, number: int) -> int:
    return client.code("kv/put", key=encode(f"large/{number}"), value=encode(TENTH_OF_QUOTA))


def check_nospace_alarm(lab: Lab, page: Page) -> None:
    measure, delete, compact, list_alarms = page.under("The NOSPACE alarm", 4)
    cluster.start([lab.a], QUOTA)
    # Up to 99%, because the alarm clears by itself below 95% of the quota.
    for number in range(9):
        assert put_large(lab.a.client, number) == 0
    lab.a.client.put("large/rest", TENTH_OF_QUOTA[:90_000])
    assert put_large(lab.a.client, 9) == RESOURCE_EXHAUSTED
    eventually("the alarm is listed", lambda: "NOSPACE" in lab.a.run(list_alarms).out)
    assert " large/\n" in lab.a.run(measure).out
    lab.a.run(delete, PREFIX="large/")
    lab.a.run(compact)
    eventually("the alarm clears", lambda: not lab.a.run(list_alarms).out)
    assert put_large(lab.a.client, 9) == 0
    cluster.assert_serves([lab.a])


def check_delete_in_steps(lab: Lab, page: Page) -> None:
    (delete_in_steps,) = page.under("Low memory", 1)
    cluster.start([lab.a])
    for key in ["small/", *(f"small/{number}" for number in range(7)), "spared"]:
        revision = lab.a.client.put(key, "value")
    lab.a.run(delete_in_steps, PREFIX="small/", **{"2000": "3"})
    assert lab.a.run("etcdctl get --prefix s --keys-only").out.split() == ["spared"]
    assert lab.a.client.is_compacted(revision)
