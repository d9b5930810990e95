"""docs/operate/members.md"""

import socket

import cluster
from lab import Lab
from pages import Page
from systemd import assignments
from waiting import eventually


def check_add_and_remove(lab: Lab, page: Page) -> None:
    register, settings, start, _ = page.under("Add a member", 4)
    (remove,) = page.under("Remove a member", 1)
    cluster.start(lab.three)
    printed = assignments(lab.a.retry(register).out.replace('"', ""))
    shown = assignments(lab.d.localize(settings))
    assert len(printed) == 4, printed
    for name, value in printed.items():
        assert set(value.split(",")) == set(shown[name].split(",")), f"{settings.place}: etcdctl printed {name}={value}"
    lab.d.configure(settings)
    lab.d.retry(start)
    cluster.assert_serves(lab.machines)
    assert not lab.a.client.members()["d"].get("isLearner")

    lab.a.retry(remove, ID=lab.d.client.member_id())
    assert lab.d.service.exit_code() == 0
    cluster.assert_serves(lab.three)


def check_promote_a_learner(lab: Lab, page: Page) -> None:
    promote = page.under("Add a member", 4)[3]
    cluster.start([lab.a])
    cluster.register(lab.b, lab.a, "--learner")
    lab.b.service.start()
    learner = lab.a.client.members()["b"]
    assert learner["isLearner"]
    lab.a.retry(promote, ID=f"{int(learner['ID']):x}")
    eventually("the learner votes", lambda: not lab.a.client.members()["b"].get("isLearner"))
    cluster.assert_serves([lab.a, lab.b])


def check_replace(lab: Lab, page: Page) -> None:
    remove, move_aside = page.under("Replace a member", 2)
    cluster.start(lab.three)
    old_id = lab.c.client.member_id()
    lab.c.service.kill()
    lab.a.retry(remove, ID=old_id)
    lab.c.run(move_aside)
    assert lab.c.path("/var/lib/etched.old/member").is_dir()
    cluster.register(lab.c, lab.a)
    lab.c.service.start()
    cluster.assert_serves(lab.three)
    assert lab.c.client.member_id() != old_id


def check_move_the_leader(lab: Lab, page: Page) -> None:
    (move,) = page.under("Move the leader", 1)
    cluster.start(lab.three)
    # Each member must be found as the leader, so that every endpoint of the command matters.
    for machine in [*lab.three, lab.a]:
        target = machine.client.member_id()
        eventually(f"{machine.name} leads", lambda: lab.d.run(move, ID=target) and machine.client.leader_id() == target)


def check_change_peer_urls(lab: Lab, page: Page) -> None:
    both_urls, update, new_url = page.under("Change a member's URLs", 3)
    cluster.start(lab.three)
    lab.c.configure(both_urls)
    lab.c.service.restart()
    for address in ["10.0.0.3", "10.0.1.3"]:
        socket.create_connection((lab.c.localize(address), 2380)).close()
    lab.a.retry(update, ID=lab.c.client.member_id())
    lab.c.configure(new_url)
    lab.c.service.restart()
    cluster.assert_serves(lab.three)
    assert lab.a.client.members()["c"]["peerURLs"] == [lab.c.localize("http://10.0.1.3:2380")]
    # A member that cannot be dialed still takes part, so the cluster alone does not show a wrong listener.
    lab.a.run("curl -f http://10.0.1.3:2380/version")
    assert lab.a.attempt("curl http://10.0.0.3:2380/version").code != 0
