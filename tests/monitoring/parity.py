"""Sends the same requests to three members of Etched and of etcd, and compares the metrics that have etcd's names."""

import contextlib
import json
import re
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

from lib.commands import eventually, passed
from lib.gateway import Refused, encode, fetch
from lib.members import Member, Site, form_cluster

# The series whose growth depends only on the requests.
COMPARED = re.compile(
    r"etcd_mvcc_(put|delete|range|txn)_total|etcd_mvcc_hash\w+_count"
    r"|etcd_debugging_mvcc_(keys_total|current_revision|compact_revision|total_put_size_in_bytes|db_compaction_keys_total"
    r"|events_total|pending_events_total|watcher_total|watch_stream_total)"
    r"|etcd_debugging_(lease_|server_|auth_revision)(?!watch_send_loop)"
    r"|etcd_server_(request|apply|range)_duration_seconds_count"
    r"|etcd_server_(proposals_failed_total|proposals_pending|health|learner_promote|read_indexes_failed_total|is_learner)"
    r"|etcd_disk_backend_defrag_duration_seconds_count|grpc_server_(started|handled|msg_received|msg_sent)_total"
)
# The differences that docs/reference/metrics.md lists, by step and series.
KNOWN = re.compile(
    # etcd counts the end of a client's stream as a message.
    r"(lease/keepalive .*|a watch begins): follower grpc_server_msg_received_total"
    # etcd counts the requests that it sends to itself.
    r"|(kv/compaction .*|/livez|/readyz): \w+ (etcd_mvcc_range_total|etcd_server_range_duration|.*type=.Range)"
    r"|a lease expires: \w+ etcd_server_(apply|request)_duration.*LeaseRevoke"
)


def page(member: Member) -> list[str]:
    return fetch(f"{member.metrics_url}/metrics").read().decode().splitlines()


def values(members: list[Member]) -> Counter[str]:
    """By role and series. Labels with a member's ID or an error's text are left out."""
    found: Counter[str] = Counter()
    for role, member in zip(["leader", "follower", "bystander"], members):
        for series, _, value in (line.rpartition(" ") for line in page(member) if COMPARED.match(line)):
            found[f"{role} {re.sub(r',?(server_id|Reason)="[^"]+"', '', series)}"] += float(value)
    return found


def shapes(member: Member) -> dict[str, object]:
    """The type of each metric, and the names of its labels and the bounds of its buckets if it has series."""
    found: dict[str, object] = {}
    for line in page(member):
        if line.startswith("# TYPE "):
            found[f"type of {line.split()[2]}"] = line.split()[3]
        elif not line.startswith("#"):
            name = re.match(r"\w+", line)[0]
            found[f"labels of {name}"] = sorted(re.findall(r'(\w+)="', line))
            found.setdefault(f"buckets of {name}", set()).update(re.findall(r'\ble="([^"]+)"', line))
    return found


def steps(leader: Member, follower: Member) -> Iterator[tuple[str, Callable[[], object]]]:
    key = lambda name, **fields: {"key": encode(name), **fields}
    put = lambda name, **fields: {"request_put": key(name, value=encode("value"), **fields)}
    read = {"request_range": key("a")}
    exists, is_missing = (key("a", target="VERSION", result=it, version=0) for it in ["GREATER", "EQUAL"])
    requests = [
        ("kv/put", key("a", value=encode("1"))),
        ("kv/put", key("a", prev_kv=True)),
        ("kv/put", key("a", ignore_value=True)),
        ("kv/put", key("a", lease=404)),
        ("kv/range", key("a")),
        ("kv/range", key("a", serializable=True)),
        ("kv/range", key("")),
        ("kv/txn", {"compare": [exists], "success": [put("a")], "failure": [read]}),
        ("kv/txn", {"compare": [is_missing], "success": [put("a")], "failure": [read]}),
        ("kv/txn", {"compare": [exists, exists], "success": [put("b", prev_kv=True), {"request_txn": {"compare": [exists], "success": [put("c"), read]}}]}),
        ("kv/txn", {"compare": [exists], "success": [read, read]}),
        ("kv/txn", {"compare": [exists]}),
        ("kv/txn", {}),
        ("kv/deleterange", key("b", prev_kv=True)),
        ("kv/deleterange", key("missing")),
        ("lease/grant", {"ID": 1, "TTL": 600}),
        ("kv/txn", {"success": [put("d", lease=1), put("e", lease=1)]}),
        ("lease/keepalive", {"ID": 1}),
        ("lease/revoke", {"ID": 1}),
        ("lease/revoke", {"ID": 1}),
        ("kv/compaction", {"revision": 5, "physical": True}),
        ("kv/compaction", {"revision": 4}),
        ("kv/range", key("a", revision=2)),
        ("maintenance/hashkv", {}),
        ("maintenance/hashkv", {"revision": 2}),
        ("maintenance/hash", {}),
        ("maintenance/defragment", {}),
        ("maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": 1}),
        ("maintenance/alarm", {"action": "DEACTIVATE", "alarm": "NOSPACE", "memberID": 1}),
        ("auth/role/add", {"name": "role"}),
        ("auth/user/add", {"name": "user", "options": {"no_password": True}}),
        ("auth/user/grant", {"user": "user", "role": "role"}),
        ("cluster/member/promote", {"ID": 404}),
    ]
    for path, fields in requests:
        yield f"{path} {json.dumps(fields)}", lambda: follower.call(path, **fields)
    for path in ["/livez", "/readyz"]:
        # Etched has one more check in each.
        yield path, lambda: fetch(f"{follower.url}{path}/serializable_read")

    def expire() -> None:
        follower.call("lease/grant", ID=2, TTL=2)
        follower.put("leased", "", lease=2)
        eventually("the expiry", lambda: follower.metric("etcd_debugging_lease_revoked_total") == 2)

    yield "a lease expires", expire
    watch = []
    yield "a watch begins", lambda: watch.append(fetch(f"{follower.url}/v3/watch", {"create_request": key("f")}))
    yield "a watched put", lambda: follower.put("f", "1")


def observe(program: Path) -> tuple[list[tuple[str, dict[str, float]]], dict[str, object]]:
    """What each step has changed, and the shapes of the metrics."""
    with Site() as site:
        members = form_cluster([Member(site, [program], f"m{number}", ["--metrics=extensive"]) for number in range(3)])
        members = [member.ready() for member in [member.start() for member in members]]
        members.sort(key=lambda member: -member.metric("etcd_server_is_leader"))
        # etcd sets the cluster's version through its log.
        eventually("the version", lambda: "3.7" in json.load(fetch(f"{members[1].url}/version"))["etcdcluster"])
        changes, before = [], settled(members)
        for name, step in steps(*members[:2]):
            with contextlib.suppress(Refused):
                step()
            after = settled(members)
            changes.append((name, {it: after[it] - before[it] for it in after | before if after[it] != before[it]}))
            before = after
        check_late_heartbeats(*members)
        return changes, shapes(members[0]) | shapes(members[1])


def settled(members: list[Member]) -> Counter[str]:
    """The values, once all members have applied everything."""
    earlier, found = None, values(members)
    while found != earlier or any(found[it] for it in found if it.endswith("proposals_pending")):
        time.sleep(0.15)
        earlier, found = found, values(members)
    return found


def check_late_heartbeats(leader: Member, _: Member, bystander: Member) -> None:
    """They show that the leader is overloaded, and not that a follower is down."""
    late = lambda: leader.metric("etcd_server_heartbeat_send_failures_total")
    bystander.stop(signal.SIGKILL)
    before = late()
    time.sleep(3)
    assert late() - before < 10, "a dead follower counts as late heartbeats"
    before = late()
    leader.process.send_signal(signal.SIGSTOP)
    time.sleep(0.4)
    leader.process.send_signal(signal.SIGCONT)
    eventually("a late heartbeat", lambda: late() > before, 5)


def check(etched: Path, etcd: Path) -> None:
    (own_changes, own_shapes), (changes, etcd_shapes) = observe(etched), observe(etcd)
    faults = []
    for (name, own), (_, expected) in zip(own_changes, changes, strict=True):
        for series in sorted(own.keys() | expected.keys()):
            if own.get(series) != expected.get(series) and not KNOWN.match(f"{name}: {series}"):
                faults.append(f"{name}: {series} grows by {own.get(series, 0)}, and in etcd by {expected.get(series, 0)}")
    for name, shape in own_shapes.items():
        if etcd_shapes.get(name, shape) != shape:
            faults.append(f"the {name}: {shape}, and in etcd {etcd_shapes[name]}")
    assert not faults, "\n".join(["", *faults])
    shared = sum(name.startswith("type") for name in own_shapes.keys() & etcd_shapes.keys())
    passed(f"parity: {len(changes)} requests move the metrics as in etcd, and {shared} metrics have its types, labels and buckets")
