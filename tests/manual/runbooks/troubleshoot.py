"""docs/operate/troubleshoot.md"""

import cluster
from client import encode
from lab import Lab
from pages import Page
from waiting import eventually


def check_questions(lab: Lab, page: Page) -> None:
    headings = ["What fills the store", "Who loads the cluster", "Slow and rejected requests", "Who changed it"]
    (du,), (top,), (rejected,), (changed,) = (page.under(heading, 1) for heading in headings)
    lab.a.configure("ETCD_LOG_OUTPUTS=/var/log/etched.log")
    cluster.start([lab.a])
    lab.a.client.put("/app/key", "value")
    assert lab.a.client.code("kv/put", key=encode("/leased"), lease=7)
    lab.a.run("etcdctl role add newcomer")
    assert "/app/key" in lab.a.run(du).out
    assert " leader " in lab.a.run(top).out
    eventually("the role is logged", lambda: "newcomer" in lab.a.run(changed, LOG="/var/log/etched.log").out)
    assert "/leased" in lab.a.run(rejected, LOG="/var/log/etched.log").out
