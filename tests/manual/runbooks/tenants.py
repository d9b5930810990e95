"""docs/operate/tenants.md"""

import json
import re
import time

import cluster
from client import encode
from lab import Lab
from machine import Machine
from pages import Page
from waiting import eventually

BACKUP, KEY_FILE = "file:///mnt/backup/etched", "/etc/etched/backup.key"
PERMISSION_DENIED, RESOURCE_EXHAUSTED = 7, 8


def start_with_tenant(machine: Machine) -> str:
    """Later commands run as root. Returns a token of the user `app`."""
    cluster.start([machine], "ETCD_BCRYPT_COST=4")
    machine.run("""
        etcdctl user add root:of-root; etcdctl role add root; etcdctl user grant-role root root
        etcdctl user add app:of-app; etcdctl role add app; etcdctl user grant-role app app
        etcdctl role grant-permission app readwrite app/ --prefix
        etcdctl auth enable""")
    machine.environment["ETCDCTL_USER"] = "root:of-root"
    return str(machine.client.call("auth/authenticate", name="app", password="of-app")["token"])


def allowances(machine: Machine, kind: str) -> dict[str, int]:
    return {it["resource"]: it["limit"] for it in json.loads(machine.run(f"etched util {kind} list -w json").out)["allowances"]}


def check_history_and_undo(lab: Lab, page: Page) -> None:
    history, history_in_backup = page.under("Find out who changed something", 2)
    plan, apply, undo_from_backup = page.under("Undo", 3)
    a, client = lab.a, lab.a.client
    a.run(f"mkdir -p /etc/etched /mnt/backup/etched; openssl rand -hex 32 > {KEY_FILE}")
    cluster.start([a], f"ETCD_BACKUP_URL={BACKUP}", f"ETCD_BACKUP_KEY_FILE={KEY_FILE}", "ETCD_BACKUP_INTERVAL=100ms")

    def delete_all() -> str:
        return str(client.call("kv/deleterange", key=encode("app/"), range_end=encode("app0"))["header"]["revision"])

    for name in ["app/lost", "app/rewritten"]:
        client.put(name, "old")
    mistake = delete_all()
    client.put("app/rewritten", "new")
    assert mistake in a.run(history).out.split()
    a.run(plan, REVISION=mistake)
    assert client.get("app/lost") is None
    a.run(apply, REVISION=mistake)
    assert (client.get("app/lost"), client.get("app/rewritten")) == ("old", "new")

    moment = int(time.time()) + 2
    eventually("the moment to go back to has passed", lambda: time.time() > moment + 1)
    mistake = delete_all()
    last = client.put("key", "later")
    a.run(f"etcdctl compact {last}")
    eventually("the backup has the delete", lambda: f"(revision {last})" in a.run(f"etched util backup status {BACKUP} --backup-key-file={KEY_FILE}").out)
    assert mistake in a.run(history_in_backup).out.split()
    a.run(undo_from_backup, **{"10m": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(moment))})
    assert [client.get(name) for name in ["app/lost", "app/rewritten", "key"]] == ["old", "new", "later"]


def check_quotas_and_limits(lab: Lab, page: Page) -> None:
    (quota,), (limit, suspend) = page.under("Quotas", 1), page.under("Limits", 2)
    (remove,) = page.under("Change or remove a rule", 1)
    a, token = lab.a, start_with_tenant(lab.a)

    def code(method: str, key: str) -> int:
        return a.client.code(f"kv/{method}", token, key=encode(key))

    assert "app/" in a.run(quota).out
    a.run("etched util quota set app/ --keys=1")
    assert allowances(a, "quota") == {"bytes": 500_000_000, "keys": 1}
    assert [code("put", "app/1"), code("put", "app/2"), code("deleterange", "app/1")] == [0, RESOURCE_EXHAUSTED, 0]
    assert not a.run("etcdctl alarm list").out

    assert "app" in a.run(limit).out.split()
    assert allowances(a, "limit") == {"requests": 200, "bytes": 2_000_000, "leases": 5000, "watchers": 2000}
    a.run("etched util limit set app --requests=1")
    eventually("a request is refused", lambda: "too many requests" in a.client.request("/v3/kv/range", {"key": encode("app/1")}, token)[1])
    a.run("etched util limit set app --requests=none")
    a.run(suspend)
    assert code("range", "app/1") == PERMISSION_DENIED

    a.run(remove)
    assert allowances(a, "quota") == allowances(a, "limit") == {}
    assert [code("put", "app/1"), code("put", "app/2")] == [0, 0]


def check_roles(lab: Lab, page: Page) -> None:
    grant, own_space = page.under("Tasks without root", 2)
    (apiserver,) = page.under("Several kube-apiservers on one cluster", 1)
    a, token = lab.a, start_with_tenant(lab.a)
    assert a.client.code("kv/put", token, key=encode("app/greeting")) == 0
    a.run(grant, SECRET="of-oncall")
    a.run(apiserver)
    assert {"blue", "etched:compact"} <= set(re.findall(r"\S+", a.run("etcdctl user get blue").out))
    a.run("etcdctl user grant-role oncall etched:compact")

    del a.environment["ETCDCTL_USER"]
    assert "app/" in a.run(own_space, SECRET="of-app").out
    for command in ["etched util du", "etched util top", "etcdctl compact 2"]:
        assert "permission denied" in a.attempt(f"{command} --user=app:of-app").err
        a.run(f"{command} --user=oncall:of-oncall")
    assert "permission denied" in a.attempt("etcdctl get app/greeting --user=oncall:of-oncall").err
