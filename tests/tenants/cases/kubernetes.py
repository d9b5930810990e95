"""A deleted namespace returns from the backup, under a running kube-apiserver."""

import json
from argparse import Namespace

from lib.commands import eventually
from lib.gateway import Json
from suites import needs

from client import wait_for_backup
from cluster import Cluster
from kube import Apiserver

EACH = 20
POD = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
KINDS = {
    "ConfigMap": {"apiVersion": "v1", "data": {"colour": "green"}},
    "Secret": {"apiVersion": "v1", "stringData": {"password": "long" * 500}},
    "Deployment": {"apiVersion": "apps/v1", "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": POD}},
}


def create_objects(api: Apiserver) -> None:
    items = [{"kind": kind, "metadata": {"name": f"item-{number}"}, **rest} for kind, rest in KINDS.items() for number in range(EACH)]
    api.kubectl("create namespace shop")
    api.kubectl("create -n shop -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def objects(api: Apiserver) -> list[Json]:
    """Without their resource versions, which an undo changes."""
    items = json.loads(api.kubectl(f"get -n shop {','.join(KINDS)} -o json"))["items"]
    for item in items:
        del item["metadata"]["resourceVersion"]
    return items


def check(options: Namespace) -> None:
    needs.kubernetes()
    with Cluster() as cluster:
        backup = f"file://{cluster.folder}/backup"
        root = cluster.start(options.etched, f"--backup-url={backup}")
        cluster.add_tenant("registry")
        api = Apiserver(cluster, "registry", "--etcd-compaction-interval=0").ready()
        cluster.spawn("controllers", "kube-controller-manager", f"--kubeconfig={api.config}", "--controllers=namespace",
                      "--leader-elect=false", "--secure-port=0")
        create_objects(api)
        before, revision = objects(api), root.revision()
        assert len(before) == EACH * len(KINDS)
        watch = cluster.spawn("watch", *api.kubectl_command("get -n shop configmaps --watch --output-watch-events --no-headers"))

        def events() -> list[str]:
            return [line.split()[0] for line in (cluster.folder / "watch.log").read_text().splitlines()]

        eventually("the watch", lambda: len(events()) == EACH)
        api.kubectl("delete namespace shop --timeout=120s")
        assert not objects(api)
        api.kubectl("create -n default configmap later")
        root.etcdctl(f"compact --physical {root.revision()}")
        wait_for_backup(options.etched, backup, root.revision())

        writes = root.util(options.etched, "history", "--prefix=/registry/secrets/shop/", "--deletes", f"--backup={backup}")["writes"]
        assert sum(it["deletes"] for it in writes) == EACH and {it["user"] for it in writes} == {"registry"}, writes
        undo = ["undo", "--prefix=/registry/", f"--at={revision}", f"--backup={backup}"]
        plan = root.util(options.etched, *undo)
        assert (plan["restored"], plan["removed"], plan["applied"]) == (len(before) + 1, 0, False), plan
        assert not objects(api), "the plan has written"
        done = root.util(options.etched, *undo, "--yes")
        assert (done["restored"], done["applied"]) == (plan["restored"], True), done

        assert objects(api) == before
        assert api.kubectl("get namespace shop -o jsonpath={.status.phase}") == "Active"
        api.kubectl("get -n default configmap later")
        api.kubectl("label -n shop configmap item-0 restored=yes")
        eventually("the watch's events", lambda: "MODIFIED" in events())
        assert events() == ["ADDED"] * EACH + ["DELETED"] * EACH + ["ADDED"] * EACH + ["MODIFIED"], events()
        assert api.process.poll() is None and watch.poll() is None
        print(f"a namespace and its {len(before)} objects are back, and a running watch has seen them return")
