"""Beside the real etcd: its data, its log's field names, and its proxies."""

import json
import signal

from common import ROOT, cluster, ctl, enable_auth, logged, report
from lib.commands import eventually, run
from lib.gateway import Gateway, encode
from lib.members import Member, free_port
from lib.programs import etcd_tool

SLOW = "--warning-unary-request-duration=1ms"


def fill(member):
    # This put must be logged. On a busy machine the small ones are slow too, and exhaust the log's rate limit.
    member.put("/large", "v" * 1_400_000)
    for number in range(60):
        member.put(f"/a/{number % 3}/{number % 7}", "v" * 40 * number)
    member.call("kv/deleterange", key=encode("/a/1/"), range_end=encode("/a/2/"))
    member.call("kv/compaction", revision=30)


def check_etcd_gives_the_same_report(site, etched):
    [ours], etcd = cluster(site, etched, "a", SLOW), Member(site, [etcd_tool("etcd")], "etcd", [SLOW]).start().ready()
    fill(ours)
    fill(etcd)
    expected, scratch = report(etched, "du", ours.url), site.folder / "scratch"
    scratch.mkdir()
    ctl(etcd, f"snapshot save {site.folder}/file")
    assert "this is etcd" in run(etched, "util", "top", f"--endpoints={etcd.url}", code=1)
    enable_auth(etcd)
    found = [report(etched, "du", etcd.url, ROOT, TMPDIR=str(scratch)), report(etched, "du", site.folder / "etcd")]
    etcd.stop(signal.SIGKILL)
    found += [report(etched, "du", site.folder / path) for path in ["etcd", "file", "etcd/member/snap/db"]]
    for one in found:
        assert all(one[field] == expected[field] for field in ["db_size", "prefixes", "most_rewritten_keys"]), one
    assert not list(scratch.iterdir())
    [line] = logged(ours, "the request took too long", "/large")
    log = (site.folder / "etcd.log").read_text().splitlines()
    [theirs] = [json.loads(it) for it in log if '"request stats"' in it and "/large" in it]
    assert set(theirs) <= set(line) and theirs["request content"].split() == line["request content"].split(), theirs
    assert all(theirs[field] == line[field] for field in ["response type", "request count", "request size"])


def check_proxies_work_in_front_of_etched(site, etched):
    [member] = cluster(site, etched, "a")
    for command in ["grpc-proxy", "gateway"]:
        assert "the etcd binary serves it" in run(etched, command, "start", code=2)
        address = f"127.0.0.1:{free_port()}"
        site.spawn(command, etcd_tool("etcd"), command, "start", f"--endpoints=127.0.0.1:{member.port}",
                   f"--listen-addr={address}")
        eventually(command, lambda: ctl(Gateway(address), f"put {command} value"))
        assert member.contents()[command] == "value"
        assert command in [it["key"] for it in report(etched, "du", address)["largest_keys"]]
