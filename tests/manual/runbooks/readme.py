"""README.md. Its blocks are found by their commands, because its headings are not part of a procedure."""

import json

from client import encode
from lab import Lab
from pages import Page


def check_get_started(lab: Lab, page: Page) -> None:
    lab.a.launch(page.containing("cargo test"))
    assert lab.a.client.get("greeting") is None
    assert lab.a.path("default.etcd/member").is_dir()
    out = lab.a.run(page.containing("etcdctl put")).out
    assert lab.a.client.get("greeting") == "hello"
    assert json.loads(out[out.index("{") :])["kvs"][0]["value"] == encode("hello"), out


def check_replay_a_failure(lab: Lab, page: Page) -> None:
    explain = page.containing("cargo sim")
    if not lab.programs.sim:
        explain.needs = "--sim"
        return
    result = lab.a.attempt(explain)
    broken_invariant, wrong_response = 10, 11
    assert result.code in [broken_invariant, wrong_response], result
    assert "<html" in lab.a.path("failure.html").read_text(encoding="utf-8")
