"""The faults. Each is a generator that starts a healthy cluster, yields, and then causes the fault."""

import http.client
import os
import random
import resource
import signal
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from lib.commands import eventually, run
from lib.gateway import encode, fetch
from lib.members import Member, free_port
from lib.relay import relay

from cluster import Cluster, fill
from prometheus import MINUTE

type Steps = Callable[[Cluster], Iterator[None]]

FAILED_REQUESTS = "etcdHighNumberOfFailedGRPCRequests"
SLOW_REQUESTS = "etcdGRPCRequestsSlow EtchedStageSlow"


@dataclass(frozen=True)
class Fault:
    name: str
    steps: Steps
    fires: list[str]
    # Alerts that are right too, but depend on timing.
    allows: list[str]


FAULTS: list[Fault] = []


def fires(alerts: str, allows: str = "") -> Callable[[Steps], None]:
    return lambda steps: FAULTS.append(Fault(steps.__name__.replace("_", "-"), steps, alerts.split(), allows.split()))


def keep_writing(cluster: Cluster, member: Member, size: int = 100, seconds: float = 0.2) -> None:
    cluster.repeat(lambda number: member.put(f"key/{number}", random.randbytes(size)), seconds)


def limit_memory(member: Member, limit: int) -> None:
    """A member keeps to `ulimit -m`, which Linux does not enforce."""
    resource.prlimit(member.process.pid, resource.RLIMIT_RSS, (limit, resource.RLIM_INFINITY))


def hold_connections(cluster: Cluster, member: Member, count: int) -> None:
    def connect() -> http.client.HTTPConnection:
        connection = http.client.HTTPConnection("127.0.0.1", member.port, timeout=30)
        connection.request("GET", "/version")
        connection.getresponse().read()
        return connection

    # A member with little memory turns a part of such a burst away.
    connections = [eventually("a connection", connect) for _ in range(count)]
    # The client owns them, so they stay open.
    cluster.repeat(lambda _: connections, 60)


@fires("EtchedBackupLags EtchedBackupStopped EtchedBackupFailing EtchedBackupUnverified")
def backup_destination_fails(cluster: Cluster) -> Iterator[None]:
    destination = cluster.volume("backup")
    (member,) = cluster.start(1, f"--backup-url=file://{destination}/etched", "--backup-interval=500ms")
    keep_writing(cluster, member)
    yield
    (destination / "etched").rename(destination / "moved")
    (destination / "etched").touch()


@fires("EtchedDiskFillsUp", allows="EtchedDiskLow")
def disk_fills_up(cluster: Cluster) -> Iterator[None]:
    cluster.start(1)
    yield
    cluster.repeat(lambda _: run("fallocate", "-l", "12m", cluster.volumes[0] / f"other-{time.time()}"), MINUTE)


@fires("EtchedDiskLow EtchedNoSpace EtchedWaitsForDisk EtchedCheckpointFailing", allows="EtchedDiskFillsUp")
def disk_is_full(cluster: Cluster) -> Iterator[None]:
    members = cluster.prepare(3, "--snapshot-count=5")
    for volume in cluster.volumes:
        run("mount", "-o", "remount,size=100m", volume)
    for member in [member.start() for member in members]:
        member.ready()
    yield
    leader, follower, _ = cluster.by_role()
    cluster.repeat(lambda _: fill(cluster.folder / follower.name / "other", 100), 0.2)
    eventually("the alarm", lambda: "alarms" in leader.call("maintenance/alarm"))
    cluster.repeat(lambda number: leader.put(f"key/{number}", random.randbytes(100_000)) if number < 150 else None, 0.1)


@fires("EtchedSettingsDiffer")
def settings_differ(cluster: Cluster) -> Iterator[None]:
    cluster.start(3)
    yield
    leader, follower, other = cluster.by_role()
    follower.stop()
    follower.start("--max-learners=3", "--quota-backend-bytes=1000000000").ready()
    rest = ", ".join(sorted([leader.name, other.name]))
    lines = [
        f"! --max-learners differs: 3 on {follower.name}; 1 on {rest}; the cluster uses 1\n",
        f"! --quota-backend-bytes differs: 1000000000 on {follower.name}; 2147483648 on {rest}\n",
    ]
    top = [cluster.etched, "util", "top", f"--endpoints={leader.url}", "--count=1"]
    eventually("top to flag the member", lambda: "".join(lines) in run(*top), 20)


@fires("etcdMembersDown")
def member_is_down(cluster: Cluster) -> Iterator[None]:
    cluster.start(3)
    yield
    leader, follower, _ = cluster.by_role()
    keep_writing(cluster, leader)
    follower.stop(signal.SIGKILL)


@fires("etcdInsufficientMembers etcdNoLeader etcdHighNumberOfFailedProposals",
       allows=f"etcdMembersDown {FAILED_REQUESTS} {SLOW_REQUESTS}")
def quorum_is_lost(cluster: Cluster) -> Iterator[None]:
    survivor, *others = cluster.start(3)
    yield
    for member in others:
        member.stop(signal.SIGKILL)
    # The alert needs five failures a second, also if the clients are slowed down.
    for _ in range(15):
        cluster.repeat(lambda _: fetch(f"{survivor.url}/v3/kv/put", {"key": encode("key")}, seconds=0.4), 1)


@fires("etcdHighNumberOfLeaderChanges", allows=SLOW_REQUESTS)
def leader_keeps_changing(cluster: Cluster) -> Iterator[None]:
    cluster.start(3)
    yield

    def move(_: int) -> None:
        leader, follower, _ = cluster.by_role()
        leader.call("maintenance/transfer-leadership", targetID=follower.call("maintenance/status")["header"]["member_id"])

    cluster.repeat(move, 1.5 * MINUTE)


@fires("etcdMemberCommunicationSlow")
def peers_are_distant(cluster: Cluster) -> Iterator[None]:
    near, other, far = cluster.prepare(3)
    for member in [near.start(), other.start(), far.start()]:
        member.ready()
    yield
    far.stop()
    behind = f"http://127.0.0.1:{free_port()}"
    relay(far.peer_url, behind, 0.3)
    far.start(f"--listen-peer-urls={behind}")


@fires(f"etcdHighFsyncDurations {SLOW_REQUESTS}", allows="etcdHighCommitDurations")
def disk_is_very_slow(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1)
    keep_writing(cluster, member)
    yield
    cluster.delay_syncs(member, 1.1)


@fires("etcdHighCommitDurations", allows=SLOW_REQUESTS)
def disk_is_slow(cluster: Cluster) -> Iterator[None]:
    """etcd's commit, with its two fsyncs, would be as slow. Checkpoints are frequent, like the scrapes."""
    (member,) = cluster.start(1, "--snapshot-count=3")
    keep_writing(cluster, member)
    yield
    cluster.delay_syncs(member, 0.15)


@fires("EtchedDiskHangs", allows="etcdNoLeader")
def disk_hangs(cluster: Cluster) -> Iterator[None]:
    cluster.start(3)
    yield
    leader, follower, _ = cluster.by_role()
    keep_writing(cluster, leader)
    cluster.delay_syncs(follower, 100)


@fires(f"etcdExcessiveDatabaseGrowth EtchedQuotaLow etcdDatabaseQuotaLowSpace EtchedNoSpace {FAILED_REQUESTS}")
def quota_is_exhausted(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1, "--quota-backend-bytes=1000000")
    yield
    keep_writing(cluster, member, 20_000, 0.1)


@fires("EtchedTenantNearLimit")
def prefix_nears_its_quota(cluster: Cluster) -> Iterator[None]:
    """A quota of 0 closes a prefix on purpose, and is no reason for an alert."""
    (member,) = cluster.start(1)
    for name in ["closed/key", *(f"tenant/{number}" for number in range(8))]:
        member.put(name, "")
    for prefix, keys in [("closed/", 0), ("tenant/", 10)]:
        run(cluster.etched, "util", "quota", "set", prefix, f"--keys={keys}", f"--endpoints={member.url}")
    yield
    member.put("tenant/8", "")


@fires("EtchedTenantNearLimit")
def user_nears_its_limit(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1, "--bcrypt-cost=4")
    for name in ["root", "tenant"]:
        member.call("auth/user/add", name=name, password="secret")
    member.call("auth/role/add", name="root")
    member.call("auth/user/grant", user="root", role="root")
    run(cluster.etched, "util", "limit", "set", "tenant", "--leases=10", f"--endpoints={member.url}")
    member.call("auth/enable")
    member.login("tenant", "secret")
    yield
    for _ in range(9):
        member.call("lease/grant", TTL=3600)


@fires("EtchedMemoryLow EtchedWaitsForMemory", allows="EtchedNoSpace EtchedBudgetExhausted")
def memory_runs_out(cluster: Cluster) -> Iterator[None]:
    cluster.start(3)
    yield
    leader, follower, _ = cluster.by_role()
    kilobytes = Path(f"/proc/{follower.process.pid}/status").read_text().split("RssAnon:")[1].split()[0]
    limit_memory(follower, int(kilobytes) * 1024 // 2)
    cluster.repeat(lambda number: leader.put(f"{number}/{'k' * 50_000}", ""), 0.2)


@fires("EtchedBudgetExhausted")
def connections_fill_the_memory(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1, under=["prlimit", f"--rss={256 << 20}"])
    yield
    hold_connections(cluster, member, 1000)


@fires("EtchedFileDescriptorsLow")
def connections_take_the_descriptors(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1, under=["prlimit", "--nofile=1024"])
    yield
    hold_connections(cluster, member, 730)


@fires("EtchedCertificateExpires")
def certificate_expires_this_week(cluster: Cluster) -> Iterator[None]:
    cluster.start_encrypted(1)
    yield
    cluster.issue("member", 6, "intermediate")
    cluster.publish_chain()


@fires("EtchedAuthorityExpires")
def intermediate_expires_this_month(cluster: Cluster) -> Iterator[None]:
    cluster.start_encrypted(1)
    yield
    cluster.issue("intermediate", 29, "root", is_ca=True)
    cluster.publish_chain()


@fires("EtchedAuthorityExpires EtchedCertificateAboutToExpire")
def root_expires_today(cluster: Cluster) -> Iterator[None]:
    cluster.start_encrypted(1)
    yield
    cluster.issue("root", 1, is_ca=True)
    cluster.publish_chain()


@fires("EtchedRevocationListOutdated")
def crl_is_outdated(cluster: Cluster) -> Iterator[None]:
    cluster.start_encrypted(1)
    yield
    cluster.publish_crl(1)


@fires("EtchedTLSFileUnusable")
def crl_is_truncated(cluster: Cluster) -> Iterator[None]:
    cluster.start_encrypted(1)
    yield
    os.truncate(cluster.folder / "revoked.crl", 100)


@fires("EtchedDataDiffers", allows="etcdNoLeader")
def member_has_other_data(cluster: Cluster) -> Iterator[None]:
    """Two members go back to copies of their volumes, and write other entries than the third has, under the same leader and term."""
    *reverted, odd = cluster.start(3, "--auto-leader-transfer=false")

    def kill(members: list[Member]) -> None:
        for member in members:
            member.stop(signal.SIGKILL)

    def run_from_copies(members: list[Member], value: str, writes: int) -> tuple[str, str]:
        """Returns the term and the leader, which is probably the first member."""
        for member in members:
            run("find", member.name, "-mindepth", "1", "-delete", cwd=cluster.folder)
            run("cp", "-a", f"{member.name}.copy/.", member.name, cwd=cluster.folder)
        for member in [members[0].start(), *(member.start("--election-timeout=6000") for member in members[1:])]:
            member.ready()
        for number in range(writes):
            members[-1].put(f"key/{number}", value)
        status = members[-1].call("maintenance/status")
        return status["raftTerm"], status["leader"]

    kill(cluster.members)
    for member in cluster.members:
        run("cp", "-a", member.name, f"{member.name}.copy", cwd=cluster.folder)
    for _ in range(5):
        election = run_from_copies(cluster.members, "first", 10)
        kill(cluster.members)
        if run_from_copies(reverted, "second", 30) == election:
            break
        kill(reverted)
    else:
        raise AssertionError("the elections always ended differently")
    cluster.members = reverted
    yield
    cluster.members = [*reverted, odd.start().ready("/livez")]
    keep_writing(cluster, reverted[0])
    cluster.monitor()


@fires("EtchedCorrupt")
def corrupt_alarm_is_raised(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1)
    yield
    member.call("maintenance/alarm", action="ACTIVATE", alarm="CORRUPT", memberID=member.call("maintenance/status")["header"]["member_id"])


@fires("EtchedLostValues")
def only_copy_of_a_value_rots(cluster: Cluster) -> Iterator[None]:
    (member,) = cluster.start(1, "--snapshot-count=1", "--snapshot-catchup-entries=1", "--value-cache-bytes=0")
    value = random.randbytes(5000)
    member.put("key", value)
    for number in range(20):
        member.put("other", str(number))
    member.stop()
    member.start().ready()
    yield
    (table,) = [file for file in cluster.volumes[0].glob("**/checkpoint/*") if file.is_file() and value in file.read_bytes()]
    with open(table, "r+b") as file:
        file.seek(table.read_bytes().index(value))
        file.write(bytes(100))
    cluster.repeat(lambda _: member.call("kv/range", key=encode("key")), 60)


@fires("EtchedSideJobPanics")
def side_job_fails(cluster: Cluster) -> Iterator[None]:
    """Only a bug can cause a panic. So Prometheus takes this cluster's errors, which are counted beside them, for panics."""
    collector = f"--distributed-tracing-address=127.0.0.1:{free_port()}"
    (member,) = cluster.start(1, "--enable-distributed-tracing", "--distributed-tracing-sampling-rate=1000000", collector)
    yield
    keep_writing(cluster, member)
