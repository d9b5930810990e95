"""Two kube-apiservers share three members, and one is flooded: Etched with limits, and then etcd."""

from argparse import Namespace
from pathlib import Path

from lib.commands import eventually
from lib.programs import etcd_tool
from suites import needs

from bystander import Bystander
from cluster import Cluster
from flooding import Trial, flood, limit, report
from kube import Apiserver, allow_compaction

TENANTS = ["loud", "quiet"]
# An apiserver answers most lists and watches from its cache, but every get from the store.
KINDS = ["gets", "lists", "watches", "writes"]


def refusals(cluster: Cluster) -> float:
    return sum(member.metric('etched_tenant_refusals_total{reason="limit"}') for member in cluster.members)


def trial(program: Path, options: Namespace, is_limited: bool) -> Trial:
    with Cluster() as cluster:
        root = cluster.start(program)
        for name in TENANTS:
            cluster.add_tenant(name)
        allow_compaction(root, TENANTS)
        loud, quiet = [it.ready() for it in [Apiserver(cluster, name, "--etcd-compaction-interval=10s") for name in TENANTS]]
        loud.admin.load("kube-fill", count=50, size=10_000)
        loud.lower_priority(options.nice)
        result = flood(Bystander(cluster, quiet.admin, "kube-bystander"), loud.admin, "kube-flood", KINDS, options,
                       prepare=lambda _: is_limited and limit(program, root, "loud", requests=20))
        assert "listed-" not in quiet.kubectl("get configmaps -o name"), "the apiservers share their objects"
        if is_limited:
            result.assert_unharmed()
            assert refusals(cluster), f"no limit has stopped the floods: {result.outcomes}"
            assert not root.etcdctl("alarm list")
            eventually("an apiserver's compaction", lambda: cluster.members[0].metric("etcd_debugging_mvcc_compact_revision") > 0)
            eventually("the flooded apiserver", lambda: loud.kubectl("get configmap listed-0"))
        return result


def check(options: Namespace) -> None:
    needs.kubernetes()
    etcd = etcd_tool("etcd")
    report(trial(options.etched, options, is_limited=True), trial(etcd, options, is_limited=False))
