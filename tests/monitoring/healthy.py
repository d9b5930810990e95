"""Clusters under load that have no fault."""

import json
import random

from lib.commands import passed, run
from lib.gateway import encode, fetch

from cluster import Cluster

PUTS_PER_SECOND = 10
WATCHERS = 3
LEASES = 3


def start_busy(cluster: Cluster) -> None:
    """Three members with TLS and a backup. Clients write, read, watch, renew leases and let others expire."""
    backup = f"--backup-url=file://{cluster.volume('backup')}"
    first, second, third = cluster.start_encrypted(3, backup, "--backup-interval=500ms", "--snapshot-count=50")
    leases = [first.call("lease/grant", TTL=30)["ID"] for _ in range(LEASES)]
    cluster.repeat(lambda number: first.put(f"key/{number % 100}", random.randbytes(2000)), 1 / PUTS_PER_SECOND)
    cluster.repeat(lambda number: second.call("kv/range", key=encode(f"key/{number % 100}")), 0.2)
    cluster.repeat(lambda number: third.call("lease/keepalive", ID=leases[number % LEASES]), 0.3)
    cluster.repeat(lambda _: third.call("lease/grant", TTL=3), 5)
    cluster.repeat(lambda _: third.call("kv/compaction", revision=first.put("compacted", "")), 20)
    for member in cluster.members:
        request = {"create_request": {"key": encode("key/1"), "range_end": encode("key/2")}}
        events = fetch(f"{member.url}/v3/watch", request, seconds=600)
        cluster.repeat(lambda _, events=events: json.loads(events.readline()), 0.2)
    cluster.monitor()
    report = run(cluster.etched, "util", "top", f"--endpoints={first.url}", "--count=1")
    assert "m3" in report and "differs" not in report, report


def start_on_fair_disk(cluster: Cluster) -> None:
    """Each fsync takes 15 ms, and a checkpoint has several megabytes."""
    calls = "fsync,fdatasync"
    slowed = ["strace", "-D", "-f", "--seccomp-bpf", "-o/dev/null", f"-etrace={calls}", f"-einject={calls}:delay_exit=15000"]
    (member,) = cluster.start(1, "--snapshot-count=40", "--quota-backend-bytes=8000000000", under=slowed)
    # The log's spare segments alone would make a smaller volume seem to fill up, at 30 times the real pace.
    run("mount", "-o", "remount,size=8g", cluster.volumes[0])
    value = random.randbytes(100_000)
    cluster.repeat(lambda number: member.put(f"key/{number % 40}", value), 0.1)
    cluster.repeat(lambda _: member.call("kv/compaction", revision=member.put("compacted", "")), 20)
    cluster.monitor()


def check_unfragmented(cluster: Cluster) -> None:
    """The fault of etcdDatabaseHighFragmentationRatio is a compaction that frees much of the store."""
    size, used = (f'etcd_mvcc_db_total_size_in_{it}bytes{{job="{cluster.job}"}}' for it in ["", "use_in_"])
    shrunk = cluster.prometheus.value(f"min(min_over_time(({size} / max_over_time({size}[20s]))[10m:1s]))")
    assert shrunk < 0.7, f"no compaction has freed much: {shrunk}"
    assert cluster.prometheus.value(f"min(min_over_time(({used} / {size})[10m:1s]))") == 1
    passed("compactions leave no fragmentation")
