"""docs/operate/auth.md"""

import base64
import json

import cluster
from client import encode
from lab import Lab
from pages import Page
from waiting import eventually

# The lowest cost, because an unoptimized build hashes slowly.
BCRYPT = "ETCD_BCRYPT_COST=4"
INVALID_ARGUMENT, PERMISSION_DENIED = 3, 7


def check_enable_authentication(lab: Lab, page: Page) -> None:
    create_root, create_app, enable = page.under("Enable authentication", 3)
    cluster.start([lab.a], BCRYPT)
    lab.a.run(create_root, SECRET="of-root")
    lab.a.run(create_app, SECRET="of-app")
    lab.a.run(enable, SECRET="of-app")

    client = lab.a.client
    assert lab.a.run("etcdctl --user app:of-app get app/greeting --print-value-only").out == "hello\n"
    assert lab.a.run("etcdctl --user root:of-root get key --print-value-only").out == "kept\n"
    assert client.code("kv/range", key=encode("app/greeting")) == INVALID_ARGUMENT
    assert client.code("auth/authenticate", name="app", password="wrong") == INVALID_ARGUMENT
    token = client.call("auth/authenticate", name="app", password="of-app")["token"]
    for method in ["kv/range", "kv/put"]:
        assert client.code(method, token, key=encode("apple")) == PERMISSION_DENIED


def check_json_web_tokens(lab: Lab, page: Page) -> None:
    (settings,) = page.under("JSON Web Tokens", 1)
    lab.a.run("mkdir /etc/etched; openssl genrsa -out /etc/etched/jwt.key 2048")
    lab.a.configure(settings)
    cluster.start([lab.a], BCRYPT)
    lab.a.run("etcdctl user add root:secret; etcdctl role add root; etcdctl user grant-role root root")
    lab.a.run("etcdctl auth enable")
    token = lab.a.client.call("auth/authenticate", name="root", password="secret")["token"]
    assert json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["username"] == "root"
    lab.a.service.restart()
    eventually("the token works after a restart", lambda: lab.a.client.code("kv/range", token, key=encode("key")) == 0)
