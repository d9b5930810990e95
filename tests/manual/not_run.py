"""The blocks that are not run, and the check that there are no others."""

from pages import Page

# For each page: how the block begins, and why it is not run.
NOT_RUN = {
    "configure": {
        "etcd gateway start": "needs etcd",
        "etcd grpc-proxy start": "needs etcd",
    },
    "monitor": {
        "jsonnet --exec": "needs Jsonnet and etcd's source; tests/monitoring/run evaluates the same expression",
        "go tool pprof": "needs Go and a browser",
    },
    "move-from-etcd": {
        "etched util preflight": "needs a running etcd",
        "install /usr/local/bin/etcd.orig": "needs etcd",
        "mv /var/lib/etcd /var/lib/etcd.old\netcdutl": "needs etcdutl",
    },
    "upgrade": {
        "dpkg --install": "needs root and a package",
    },
}


def accounts_for(page: Page) -> bool:
    """Prints the blocks that were not run. Each needs a reason, and each listed reason needs its block."""
    listed, faults = dict(NOT_RUN.get(page.name, {})), []
    for block in (block for block in page.blocks if not block.was_run):
        start = next((start for start in listed if block.text.startswith(start)), None)
        if start or block.needs:
            print(f"not run {block.place}: {listed.pop(start) if start else f'needs {block.needs}'}")
        else:
            faults.append(f"{block.place}: run this block in tests/manual/runbooks/, or list it in not_run.py")
    faults += [f"{page.name}: not_run.py lists {start!r}, but no such block is left out" for start in listed]
    for fault in faults:
        print(f"FAILED  {fault}")
    return not faults
