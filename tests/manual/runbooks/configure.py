"""docs/operate/configure.md"""

import cluster
from lab import Lab
from pages import Page


def check_start_a_cluster(lab: Lab, page: Page) -> None:
    settings, start, health = page.under("Start a cluster", 3)
    for machine in lab.three:
        machine.configure(settings, own=True)
        machine.run(start)
    cluster.assert_healthy(health, lab.three)
    cluster.assert_serves(lab.three, None)


def check_discovery(lab: Lab, page: Page) -> None:
    (store_size,) = page.under("Discovery", 1)
    cluster.start([lab.d])
    lab.a.run(store_size, HOST=lab.d.address, TOKEN="first")
    for machine in lab.three:
        discovery = f"--discovery-endpoints=http://{lab.d.address}:2379 --discovery-token=first"
        machine.launch(f"etched --name={machine.name} {discovery} --discovery-dial-timeout=30s")
    cluster.assert_serves(lab.three, None)
