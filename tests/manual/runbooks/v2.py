"""docs/operate/v2.md"""

import json

from lab import Lab
from pages import Page


def check_expiry(lab: Lab, page: Page) -> None:
    lab.a.launch("etched --enable-v2")
    assert lab.a.client.get("leader") is None
    replies = lab.a.run(page.containing("/v2/keys/leader")).out.splitlines()
    assert [json.loads(reply)["action"] for reply in replies] == ["create", "expire"], replies
