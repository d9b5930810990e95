"""Slow, rejected and administrative requests in the log."""

import json
import signal
import socket
from contextlib import suppress

from common import ROOT, SECRET, cluster, ctl, enable_auth, lines, logged
from lib import v2
from lib.commands import eventually
from lib.gateway import Refused, encode, fetch
from lib.members import free_port

REJECTED, SLOW = "the request was rejected", "the request took too long"


def over_websocket(member, path, message):
    body = json.dumps(message).encode().ljust(200)
    head = (f"GET /v3/{path} HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n"
            f"sec-websocket-version: 13\r\nsec-websocket-key: {'A' * 22}==\r\nauthorization: {member.token}\r\n\r\n")
    connection = socket.create_connection(("127.0.0.1", member.port))
    connection.sendall(head.encode() + b"\x81\xfe" + len(body).to_bytes(2, "big") + bytes(4) + body)
    return connection


def check_each_action_is_logged_once_with_its_caller(site, etched):
    [member] = cluster(site, etched, "a")
    enable_auth(member)
    added = ctl(member, f"member add x --learner --peer-urls=http://127.0.0.1:{free_port()}", ROOT).split()[1]
    member.login("root", SECRET)
    member.call("auth/user/changepw", name="ann", password=SECRET)
    member.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=1)
    own = int(member.call("maintenance/status")["leader"])
    expected = [("added member", added), ("changed a password of a user", '"ann"'), ("raised an alarm", "NOSPACE")]
    for command, message, content in [
        ("alarm disarm", "disarmed an alarm", "NOSPACE"),
        (f"member update {added} --peer-urls=http://127.0.0.1:{free_port()}", "updated member", added),
        (f"member remove {added}", "removed member", added),
        (f"move-leader {own:x}", "moved leadership", f"{own:x}"),
        ("role add r", "created a role", '"r"'),
        ("role grant-permission r write a b", "granted a permission", 'key:"a" range_end:"b" permType:WRITE'),
        ("role revoke-permission r a b", "revoked a permission", 'key:"a"'),
        ("user grant-role ann r", "granted a role", 'name:"ann" role:"r"'),
        ("user revoke-role ann r", "revoked a role", '"ann"'),
        ("role delete r", "deleted a role", '"r"'),
        ("user grant-role ann root", "granted a role", 'name:"ann" role:"root"'),
        ("compact 1", "compacted the history", "revision:1"),
        ("defrag", "defragmented", ""),
        (f"snapshot save {site.folder}/file", "sending a snapshot", "bytes:"),
    ]:
        ctl(member, command, ROOT)
        expected.append((message, content))
    ctl(member, "user delete ann", f"--user=ann:{SECRET}")
    ctl(member, "user delete nobody", ROOT, code=1)
    ctl(member, f"member add y --peer-urls=http://u:{SECRET}@127.0.0.1:1/x", ROOT, code=1)
    ctl(member, "auth disable", ROOT)
    old = v2.Client(member.url)
    old.auth("PUT", "users/root", user="root", password=SECRET)
    old.auth("PUT", "enable")
    v2.Client(member.url, f"root:{SECRET}").auth("DELETE", "enable")
    logged(member, "disabled v2 authentication")
    member.stop(signal.SIGKILL)
    member.start().ready().stop()
    expected += [("an administrative request failed", "nobody"), ("disabled authentication", ""), ("disabled v2", "")]
    for message, content in expected:
        [line] = logged(member, message, content)
        assert line["user"] == "root" and line["remote"].startswith("127.0.0.1:"), line
    assert [it["user"] for it in logged(member, "deleted a user")] == ["ann"]


def check_every_member_logs_the_changes_that_it_applies(site, etched):
    members = cluster(site, etched, "ab")
    enable_auth(members[0])
    ctl(members[0], "user delete nobody", ROOT, code=1)
    ctl(members[0], "user delete ann", ROOT)
    v2.Client(members[0].url, f"root:{SECRET}").auth("PUT", "users/root", user="root", password=SECRET)
    for member in members:
        eventually("the last change", lambda: [it for it in lines(member) if it.get("change") == "v2 user set"])
        applied = [(it["change"], it["subject"], it.get("user")) for it in logged(member, "applied an administrative")]
        assert applied[3:6] == [("user add", 'name:"ann"', None), ("auth enable", "", None),
                                ("user delete", 'name:"ann"', "root")], applied


def check_rejections_name_the_client_and_the_key(site, etched):
    [member] = cluster(site, etched, "a")
    enable_auth(member)
    member.login("ann", SECRET)
    ctl(member, f"put /grpc {SECRET}", f"--user=ann:{SECRET}", code=1)
    old = v2.Client(member.url, f"root:{SECRET}")
    for name in ["root", "ann"]:
        old.auth("PUT", f"users/{name}", user=name, password=SECRET)
    old.auth("PUT", "enable")
    v2.Client(member.url, f"ann:{SECRET}").call("PUT", "/old", value=SECRET)
    for path, fields in [("put", {"key": encode("/json\x1b\n"), "value": encode(SECRET)}), ("put", {"lease": SECRET}),
                         *[("range", {"key": encode("/flood")})] * 300]:
        with suppress(Refused):
            member.call(f"kv/{path}", **fields)
    with over_websocket(member, "watch", {"create_request": {"key": encode("/a"), "range_end": encode("/b")}}):
        for content in ['key:"/grpc" value_size:7', r'key:"/json\x1b\x0a"', 'key:"/old"', 'key:"/a" range_end:"/b"']:
            [line] = logged(member, REJECTED, content)
            assert line["user"] == "ann" and line["remote"].startswith("127.0.0.1:"), line
    assert "InvalidArgument" in [it["error"] for it in logged(member, REJECTED)]
    assert len(logged(member, REJECTED, "/flood")) < 150
    assert member.token not in str(lines(member)) and encode(SECRET) not in str(lines(member))
    assert b"/flood" not in fetch(f"{member.url}/metrics").read()


def check_requests_without_a_quorum(site, etched):
    member, other = cluster(site, etched, "ab")
    other.stop(signal.SIGKILL)
    for command in [f"put /slow {SECRET}", "role add late"]:
        ctl(member, command, "--command-timeout=2s", code=1)
    [line] = logged(member, SLOW, 'key:"/slow" value_size:7')
    assert (line["response type"], line["request size"], line["request count"]) == ("/etcdserverpb.KV/Put", 16, 1)
    logged(member, "an administrative request was interrupted", '"late"')


def check_a_watch_of_compacted_history(site, etched):
    [member] = cluster(site, etched, "a")
    member.call("kv/compaction", revision=member.put("key", "value"))
    with over_websocket(member, "watch", {"create_request": {"key": encode("/late"), "start_revision": 1}}):
        assert "compacted" in logged(member, REJECTED, "/late")[0]["error"]
