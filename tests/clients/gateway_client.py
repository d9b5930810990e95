"""Uses the JSON gateway through etcd3gw. See the script `run`."""

import os
import queue
import sys

import etcd3gw
from etcd3gw.watch import Watcher

client = etcd3gw.client(host="127.0.0.1", port=int(sys.argv[1]), api_path="/v3/", timeout=30)
events = queue.Queue()
Watcher(client, "watched", events.put, start_revision=int(client.status()["header"]["revision"]) + 1)
for size in [1, 12_000, 300_000]:
    client.put("watched", "v" * size)
    assert len(events.get(timeout=30)["kv"]["value"]) == size
    assert client.get("watched") == [b"v" * size]

lease = client.lease(ttl=30)
assert client.create("leased", "v", lease=lease) and not client.create("leased", "w")
assert lease.refresh() == 30 and lease.keys() == [b"leased"]
assert lease.revoke() and client.get("leased") == []
with client.lock("lock", ttl=30) as lock:
    assert lock.is_acquired()
assert len(client.members()) == 1
# The watcher's thread would keep the process alive.
os._exit(0)
