"""An undo copies keys to etcd. A snapshot that has been through etcd comes back without its quotas."""

from argparse import Namespace
from pathlib import Path

from lib.commands import run
from lib.members import Member, Site
from lib.programs import etcd_tool

from client import Client

KEYS = 1000


def copy_to_etcd(site: Site, etched: Path, ours: Client) -> None:
    etcd = Member(site, [etcd_tool("etcd")], "other").start().ready()
    theirs = Client.of([etcd])
    ours.load("fill", prefix="/lost/", count=KEYS, size=5000)
    digest = ours.load("digest", prefix="/lost/")
    lease = ours.etcdctl("lease grant 600").split()[1]
    ours.etcdctl(f"put /lost/leased value --lease={lease}")
    revision = ours.revision()
    ours.etcdctl("del --prefix /lost/")

    target = [f"--at={revision}", f"--to-endpoints={etcd.url}", "--yes"]
    copied = ours.util(etched, "undo", "--prefix=/lost/", *target)
    assert (copied["restored"], copied["without_lease"]) == (KEYS, 1), copied
    assert theirs.load("digest", prefix="/lost/") == digest
    single = ours.util(etched, "undo", "/lost/leased", "--without-lease", *target)
    assert (single["restored"], theirs.etcdctl("get /lost/leased --print-value-only")) == (1, "value\n"), single
    assert ours.revision() == revision + 1, "the copy has written to its source"


def round_trip(site: Site, etched: Path, ours: Client) -> None:
    ours.util(etched, "quota", "set", "/full/", "--keys=1")
    ours.etcdctl("put /full/1 ours")
    ours.etcdctl(f"snapshot save {site.folder}/snapshot.db")
    member = Member(site, [etcd_tool("etcd")], "restored")
    run(etcd_tool("etcdutl"), "snapshot", "restore", "snapshot.db", "--data-dir=restored", *member.identity, cwd=site.folder)
    client = Client.of([member.start().ready()])
    client.etcdctl("put /full/2 theirs")
    member.replace_etcd(etched).taken_over()
    assert client.etcdctl("get --prefix /full/ --print-value-only") == "ours\ntheirs\n"
    assert client.util(etched, "quota", "list")["allowances"] == []


def check(options: Namespace) -> None:
    with Site() as site:
        ours = Client.of([Member(site, [options.etched]).start().ready()])
        copy_to_etcd(site, options.etched, ours)
        round_trip(site, options.etched, ours)
