"""docs/operate/monitor.md"""

import json

import cluster
from lab import Lab
from pages import Page
from waiting import eventually


def check_logs(lab: Lab, page: Page) -> None:
    (start,) = page.under("Logs", 1)
    log = lab.a.path("/var/log/etched/etched.log")
    log.parent.mkdir()
    # As large as the page's limit, so that the first line starts a new file.
    with open(log, "wb") as file:
        file.truncate(50 << 20)
    lab.a.launch(start)
    lab.a.client.put("key", "kept")
    eventually("the old log is compressed", lambda: list(log.parent.glob("*.gz")))
    lines = eventually("the new log has a line", lambda: log.read_text().split("\n")[:-1])
    assert "level" in json.loads(lines[0])


def check_traces(lab: Lab, page: Page) -> None:
    (check,) = page.under("Traces", 1)
    if not lab.programs.sim:
        check.needs = "--sim"
        return
    for machine in lab.three:
        machine.configure(f"ETCD_TRACE_FILE=/mnt/{machine.name}.trace")
    lab.d.run("mkdir /mnt/")
    cluster.start(lab.three)
    for machine in lab.three:
        machine.service.stop()
    lab.d.run("cp /mnt/*.trace .")
    lab.d.run(check)


def check_spans(lab: Lab, page: Page) -> None:
    """No member starts, because it would dial the page's collector."""
    (settings,) = page.under("OpenTelemetry", 1)
    lab.a.configure(settings)
    lab.a.run("set -a; . /etc/etched.conf; etched --check-config")
