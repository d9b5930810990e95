"""docs/operate/two-sites.md. The link between the sites is not cut; the learner misses writes by being killed."""

import re
import shutil

import cluster
import processes
from client import encode
from lab import Lab
from pages import Page
from waiting import eventually


def set_up_learner(lab: Lab, page: Page) -> None:
    register, settings, start, top, ready = page.under("Set up the learner", 5)
    lab.a.retry(register)
    lab.d.configure(settings)
    lab.d.run(start)
    eventually("top lists the learner", lambda: re.search(r"^d +learner +0 ", lab.a.run(top).out, re.MULTILINE))
    lab.a.retry(ready)
    assert lab.d.run("etcdctl get key --consistency=s --print-value-only").out == f"{lab.a.client.get('key')}\n"


def fail_over(lab: Lab, page: Page) -> str:
    """Returns the last revision that the learner has received."""
    stop, force, remove_flag, list_members = page.under("Fail over to site B", 4)
    revision = re.search(r"revision (\d+)", lab.d.run(stop).out.splitlines()[0])
    assert revision
    lab.d.run(force)
    lab.d.run(remove_flag)
    assert len(lab.d.run(list_members).out.splitlines()) == 1
    return revision[1]


def lost_writes(lab: Lab, page: Page, revision: str) -> list[str]:
    """What the page's watch prints, up to the put of `last`."""
    start, watch = page.under("Find the lost writes", 2)
    for machine in lab.three:
        shutil.copytree(machine.path("/var/lib/etched"), lab.a.path(f"/old/{machine.name}"))
    member = lab.a.launch(start)
    lab.a.client.get("key")
    watcher = lab.a.launch(f"{watch.use({'REVISION': revision}).strip()} > lost")
    lost = lab.a.path("lost")
    eventually("the watch prints the last write", lambda: "last\nlost\n" in lost.read_text())
    for process in [watcher, member]:
        processes.kill(process)
    return lost.read_text().split()


def return_to_first_site(lab: Lab, page: Page) -> None:
    register, settings, start, health, remove, move_aside = page.under("Return to site A", 6)
    for machine in lab.three:
        lab.d.retry(register, a=machine.name, **{"10.0.0.1": machine.address})
        machine.configure(settings)
        machine.run(start)
    cluster.assert_healthy(health, lab.machines)
    lab.a.retry(remove, ID=lab.d.client.member_id())
    assert lab.d.service.exit_code() == 0
    lab.d.run(move_aside)


def check_fail_over_and_return(lab: Lab, page: Page) -> None:
    (fence,) = page.under("Fence site A", 1)
    cluster.start(lab.three)
    lab.a.client.put("deleted", "kept")
    set_up_learner(lab, page)

    lab.d.service.kill()
    lab.a.client.call("kv/deleterange", key=encode("deleted"))
    last_revision = lab.a.client.put("last", "lost")
    for machine in lab.three:
        machine.run(fence)
        assert not machine.service.is_running()
    revision = fail_over(lab, page)
    cluster.assert_serves([lab.d])
    assert (lab.d.client.get("deleted"), lab.d.client.get("last")) == ("kept", None)
    assert lab.d.client.is_compacted(last_revision)
    lab.d.client.put("key", "written in site B")

    assert lost_writes(lab, page, revision) == ["DELETE", "deleted", "PUT", "last", "lost"]
    lab.b.service.start(wait=False)
    assert lab.b.service.exit_code() == 1 and "permanently removed" in (lab.b.root / "log").read_text()

    return_to_first_site(lab, page)
    cluster.assert_serves(lab.three, "written in site B")
    assert lab.a.client.get("last") is None
    set_up_learner(lab, page)
