"""A tenant floods three members beside a bystander: Etched with limits, and then etcd."""

from argparse import Namespace
from pathlib import Path

from lib.programs import etcd_tool

from bystander import Bystander
from cluster import Cluster
from flooding import DENIED, NO_SPACE, TOO_MANY, Trial, flood, limit, report

# The watches need the whole history. The writes begin with a compaction, because the transactions may fill the quota.
KINDS = ["lists", "watches", "leases", "transactions", "writes"]


def trial(program: Path, options: Namespace, is_limited: bool) -> Trial:
    with Cluster() as cluster:
        root = cluster.start(program)
        loud, quiet = cluster.add_tenant("loud"), cluster.add_tenant("quiet")
        loud.load("fill", prefix="/loud/listed/", count=1000, size=1000)

        def prepare(kind: str) -> None:
            if is_limited:
                limit(program, root, "loud")
            if kind == "writes":
                root.etcdctl(f"compact --physical {root.revision()}")

        result = flood(Bystander(cluster, quiet, prefix="/quiet/"), loud, "flood", KINDS, options, prepare)
        assert not root.etcdctl("get /quiet/foreign"), "a transaction has written to another tenant's prefix"
        if is_limited:
            result.assert_unharmed()
            assert not root.etcdctl("alarm list")
            held = root.util(program, "quota", "list")["allowances"]
            held += [it for it in root.util(program, "limit", "list")["allowances"] if it["resource"] == "leases"]
            assert len(held) == 3 and all(0 < it["used"] <= it["limit"] for it in held), held
            for kind, outcomes in result.outcomes.items():
                assert result.count(kind, TOO_MANY), f"no limit has stopped the {kind}: {outcomes}"
                assert result.count(kind, "ok"), f"the {kind} have starved each other: {outcomes}"
                assert all(it.endswith(("ok", TOO_MANY, NO_SPACE, DENIED)) for it in outcomes), f"{kind}: {outcomes}"
        return result


def check(options: Namespace) -> None:
    etcd = etcd_tool("etcd")
    report(trial(options.etched, options, is_limited=True), trial(etcd, options, is_limited=False))
