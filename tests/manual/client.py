"""The test's own view of a member, through the JSON gateway."""

import base64
import http.client
import json
from typing import Any

import waiting

Json = dict[str, Any]


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Client:
    def __init__(self, address: str) -> None:
        self.address = address

    def request(self, path: str, body: Json | None = None, token: str = "") -> tuple[int, str]:
        connection = http.client.HTTPConnection(self.address, 2379, timeout=waiting.deadline)
        try:
            method, data = ("GET", None) if body is None else ("POST", json.dumps(body))
            connection.request(method, path, data, {"Authorization": token} if token else {})
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def call(self, method: str, **body: Any) -> Json:
        """Repeats the call until it succeeds."""

        def attempt() -> Json:
            status, text = self.request(f"/v3/{method}", body)
            assert status == 200, text
            return dict(json.loads(text))

        return waiting.eventually(f"{self.address} answers {method}", attempt)

    def code(self, method: str, token: str = "", **body: Any) -> int:
        """The gRPC status code of one call."""
        return int(json.loads(self.request(f"/v3/{method}", body, token)[1]).get("code", 0))

    def put(self, key: str, value: str) -> int:
        """Returns the revision."""
        return int(self.call("kv/put", key=encode(key), value=encode(value))["header"]["revision"])

    def get(self, key: str) -> str | None:
        found = self.call("kv/range", key=encode(key)).get("kvs")
        return base64.b64decode(found[0]["value"]).decode() if found else None

    def is_compacted(self, revision: int) -> bool:
        out_of_range = 11
        return self.code("kv/range", key=encode("key"), revision=revision) == out_of_range

    def header(self, field: str) -> int:
        return int(self.call("kv/range", key=encode("key"))["header"][field])

    def member_id(self) -> str:
        """As etcdctl takes it."""
        return f"{self.header('member_id'):x}"

    def leader_id(self) -> str:
        return f"{int(self.call('maintenance/status').get('leader', 0)):x}"

    def members(self) -> dict[str, Json]:
        members = self.call("cluster/member/list", linearizable=True)["members"]
        return {member.get("name", ""): member for member in members}

    def alarms(self) -> set[str]:
        return {alarm["alarm"] for alarm in self.call("maintenance/alarm", action="GET").get("alarms", [])}
