"""`etched util du` on each of Etched's sources, and who may run it."""

import socket
from contextlib import suppress

from common import FLAGS, ROOT, SECRET, cluster, ctl, enable_auth, logged, report
from lib import v2
from lib.commands import run
from lib.gateway import Refused, fetch
from lib.members import Member


def check_a_store_that_one_key_has_filled(site, etched):
    [member] = cluster(site, etched, "a", "--quota-backend-bytes=1000000")
    for key in ["/old/_hidden", "/old-too/a", "/old/deep/b"]:
        v2.Client(member.url).write(key, value=SECRET)
    for number in range(20):
        member.put(f"/app/users/{number}", SECRET)
    with suppress(Refused):
        while True:
            member.put("/app/status/\x1b[2J", "v" * 20_000)
    assert '"/app/status/" 9' in logged(member, "the storage quota is exhausted")[0]["largest-prefixes"]
    live = report(etched, "du", member.url)
    assert live["db_size"] == int(member.call("maintenance/status")["dbSize"])
    rows = [(it["api"], it["prefix"], it["keys"]) for it in live["prefixes"]]
    assert rows == [("v3", "/app/", 21), ("v3", "/app/status/", 1), ("v3", "/app/users/", 20), ("v2", "/old/", 4),
                    ("v2", "/old/deep/", 2), ("v2", "/old-too/", 2)], rows
    [hot] = live["most_rewritten_keys"]
    assert hot == live["largest_keys"][0] and hot["history_bytes"] > 0.9 * live["db_size"]
    assert report(etched, "du", member.url, f"--prefix={hot['key']}")["largest_keys"] == [hot]
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        assert member.url in run(etched, "util", "du", "--command-timeout=1h", "--dial-timeout=5s",
                                 f"--endpoints=127.0.0.1:{frozen.getsockname()[1]},{member.url}")
    text = run(etched, "util", "du", ETCDCTL_ENDPOINTS=member.url)
    assert "░░░░░░░░░░" in text and r"/app/status/\x1b[2J" in text and "\x1b" not in text, text
    assert "--endpoints" in run(etched, "util", "du", site.folder / "a", code=1)
    ctl(member, f"snapshot save {site.folder}/file")
    member.stop()
    for path in ["a", "file"]:
        stored = report(etched, "du", site.folder / path)
        assert all(stored[field] == live[field] for field in ["db_size", "prefixes", "largest_keys"]), stored
    assert "not an intact snapshot" in run(etched, "util", "du", site.folder / "a.log", code=1)


def check_only_root_sees_key_names(site, etched):
    certificate, key = site.folder / "cert.pem", site.folder / "key.pem"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=root", "-out", certificate,
        "-keyout", key, "-addext", "subjectAltName=IP:127.0.0.1")
    flags = [*FLAGS, f"--cert-file={certificate}", f"--key-file={key}", f"--trusted-ca-file={certificate}",
             "--client-cert-auth", "--peer-auto-tls"]
    member = Member(site, [etched], "a", flags, "https://127.0.0.1").start().ready()
    tls = [f"--cacert={certificate}", f"--cert={certificate}", f"--key={key}"]
    endpoint = f"--endpoints=127.0.0.1:{member.port}"
    report(etched, "du", endpoint, *tls, ROOT)
    enable_auth(member, *tls)
    for command in [["du"], ["top", "--interval=100ms"]]:
        report(etched, *command, endpoint, *tls)
        report(etched, *command, endpoint, ETCDCTL_CACERT=str(certificate), ETCDCTL_CERT=str(certificate),
               ETCDCTL_KEY=str(key), ETCDCTL_USER="root", ETCDCTL_PASSWORD=SECRET)
        assert "role root" in run(etched, "util", *command, endpoint, *tls, "--user=ann", text=SECRET, code=1)
        assert "--cacert" in run(etched, "util", *command, endpoint, code=1)
    try:
        assert not fetch(f"{member.metrics_url}/v3/insight/usage", {}), "the metrics port serves key names"
    except Refused as refusal:
        assert "404" in refusal.body
