"""Deleted keys return from the history, beside a bystander."""

import time
from argparse import Namespace

from lib.figures import figure

from bystander import Bystander
from cluster import Cluster


def check(options: Namespace) -> None:
    with Cluster() as cluster:
        root = cluster.start(options.etched)
        tenant, quiet = cluster.add_tenant("lost"), cluster.add_tenant("quiet")
        tenant.load("fill", prefix="/lost/", count=options.keys, size=256)
        before = tenant.load("digest", prefix="/lost/")
        tenant.etcdctl("del --prefix /lost/")
        (mistake,) = root.util(options.etched, "history", "--prefix=/lost/", "--deletes")["writes"]
        assert (mistake["user"], mistake["deletes"]) == ("lost", options.keys), mistake

        bystander = Bystander(cluster, quiet, prefix="/quiet/")
        bystander.calm(options.seconds)
        began = time.monotonic()
        with bystander.during("undo"):
            done = tenant.util(options.etched, "undo", "--prefix=/lost/", f"--revert={mistake['revision']}", "--yes")
        seconds, periods = time.monotonic() - began, bystander.stop()
        figure(f"Undo of {options.keys} keys from the history, s", seconds)
        figure("Bystander's p99 before the undo, ms", periods["calm"].p99)
        figure("Bystander's p99 during the undo, ms", periods["undo"].p99)
        figure("Bystander's p99 during the undo, over that before", periods["undo"].p99 / periods["calm"].p99)
        assert (done["restored"], done["removed"], done["written_since"]) == (options.keys, 0, 0), done
        assert tenant.load("digest", prefix="/lost/") == before
        assert not periods["all"].errors, set(periods["all"].errors)
