"""The services of one machine, as systemd would run deploy/etched.service. bin/systemctl is the client.

A service that fails is not restarted, so that the failure shows. The service `etcd` is the same unit with
etcd's binary, settings and data directory.
"""

import socket
import threading
import uuid
from pathlib import Path

import processes
import remap
import waiting
from pages import REPOSITORY


def assignments(text: str) -> dict[str, str]:
    """The NAME=VALUE lines of a unit or an environment file. The last one of a name counts."""
    pairs = (line.partition("=") for line in text.splitlines() if not line.startswith("#"))
    return {name: value for name, equals, value in pairs if equals}


class Service:
    def __init__(self, name: str, root: Path, environment: dict[str, str]) -> None:
        unit = (REPOSITORY / "deploy/etched.service").read_text().replace("etched", name)
        self.unit = assignments(remap.paths(unit.replace("=-/", "=/"), root))
        self.root, self.environment = root, environment
        self.process: processes.Process | None = None

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def owns(self, path: Path) -> bool:
        """Whether bin/chown has given the path and all below it to the service's user."""
        return str(path) in (self.root / "chowned").read_text().splitlines()

    def start(self, wait: bool = True) -> None:
        if self.is_running():
            return
        state = self.root / "var/lib" / self.unit["StateDirectory"]
        state.mkdir(int(self.unit["StateDirectoryMode"], 8), exist_ok=True)
        settings = assignments(self.unit["Environment"]) | assignments(Path(self.unit["EnvironmentFile"]).read_text())
        data = Path(settings["ETCD_DATA_DIR"])
        assert data == state or self.owns(data), f"{data} does not belong to the user {self.unit['User']}"
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices, open(self.root / "log", "ab") as log:
            if wait:
                settings["NOTIFY_SOCKET"] = f"@{uuid.uuid4()}"
                notices.bind(settings["NOTIFY_SOCKET"].replace("@", "\0"))
                notices.setblocking(False)
            program, *arguments = self.unit["ExecStart"].split()
            command = [str(self.root / "usr/local/bin" / program), *arguments]
            self.process = processes.start(command, self.root, self.environment | settings, log, log)
            if wait:
                waiting.eventually("it is ready", lambda: not self.is_running() or b"READY=1" in notices.recv(4096))
                assert self.is_running(), f"the service exited with code {self.process.returncode}"

    def exit_code(self) -> int:
        """Waits until the service has exited."""
        assert self.process, "the service was never started"
        return self.process.wait(waiting.deadline)

    def stop(self) -> None:
        if self.process and self.is_running():
            self.process.terminate()
            assert self.exit_code() == 0, f"the service stopped with code {self.process.returncode}"

    def restart(self) -> None:
        self.stop()
        self.start()

    def kill(self) -> None:
        assert self.process, "the service was never started"
        processes.kill(self.process)


class Systemd:
    def __init__(self, root: Path, address: str, environment: dict[str, str]) -> None:
        self.services = {name: Service(name, root, environment) for name in ["etched", "etcd"]}
        self.listener = socket.create_server((address, 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.serve, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def serve(self) -> None:
        try:
            while True:
                with self.listener.accept()[0] as connection, connection.makefile() as request:
                    connection.sendall(f"{self.execute(request.readline().split())}\n".encode())
        except (OSError, KeyboardInterrupt):
            return

    def execute(self, arguments: list[str]) -> str:
        try:
            match arguments:
                case ["start", "--no-block", name]:
                    self.services[name].start(wait=False)
                case ["start" | "stop" | "restart" as verb, name]:
                    getattr(self.services[name], verb)()
                case ["enable", "--now", name]:
                    self.services[name].start()
                case ["disable", "--now", name]:
                    self.services[name].stop()
                case _:
                    return "the stand-in does not know this command"
        except Exception as error:
            return repr(error)
        return "ok"
