"""A client of the Kubernetes API."""

import contextlib
import http.client
import json
import ssl
from collections.abc import Iterator
from pathlib import Path

from lib.gateway import Json


class Api:
    """One connection. The API server names the manager of each field after `agent`."""

    def __init__(self, port: int, authority: Path, token: str, agent: str) -> None:
        self.headers = {"Authorization": f"Bearer {token}", "User-Agent": agent}
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cafile=authority))

    def send(self, method: str, path: str, body: Json | None = None, kind: str = "json") -> Json | None:
        """Returns None if a controller has deleted or changed the object meanwhile."""
        self.connection.request(method, path, body and json.dumps(body), self.headers | {"Content-Type": f"application/{kind}"})
        response = self.connection.getresponse()
        answer = json.load(response)
        if response.status >= 400 and response.status not in (404, 409):
            print(f"{method} {path}: {answer.get('message')}", flush=True)
        return answer if response.status < 400 else None

    def patch(self, path: str, body: Json) -> Json | None:
        return self.send("PATCH", path, body, "strategic-merge-patch+json")

    def merge(self, path: str, body: Json) -> Json | None:
        return self.send("PATCH", path, body, "merge-patch+json")

    def watch(self, path: str) -> Iterator[Json]:
        """Starts again with the current objects whenever the server ends the watch. Ends with the server."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            while True:
                self.connection.request("GET", f"{path}?watch=true", headers=self.headers)
                yield from (event for event in map(json.loads, self.connection.getresponse()) if event["type"] != "ERROR")


def collection(manifest: Json) -> str:
    """The path at which `manifest` is created."""
    version, namespace = manifest["apiVersion"], manifest["metadata"].get("namespace")
    scope = f"/namespaces/{namespace}" if namespace else ""
    return f"/{'api' if version == 'v1' else 'apis'}/{version}{scope}/{manifest['kind'].lower()}s"


def path_of(manifest: Json) -> str:
    return f"{collection(manifest)}/{manifest['metadata']['name']}"
