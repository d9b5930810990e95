"""A cluster that is one job of Prometheus, with its own volumes and clients."""

import contextlib
import http.client
import itertools
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from lib.commands import eventually, run
from lib.members import Member, Site, form_cluster, free_port

from prometheus import MINUTE, Prometheus


class Cluster(Site):
    def __init__(self, etched: Path, prometheus: Prometheus, name: str) -> None:
        super().__init__()
        self.etched, self.prometheus, self.name, self.job = etched, prometheus, name, f"etcd-{name}"
        self.members: list[Member] = []
        self.volumes: list[Path] = []
        self.errors: list[str] = []
        self.clients: list[threading.Thread] = []
        self.has_ended = threading.Event()

    def __exit__(self, failure: type[BaseException] | None, *rest: object) -> None:
        self.has_ended.set()
        self.prometheus.end(self.job)
        for volume in self.volumes:
            run("umount", "--lazy", volume)
        super().__exit__(failure, *rest)

    def volume(self, name: str, megabytes: int = 2000) -> Path:
        """It is in memory, so neither its speed nor its free space depends on what else the machine does."""
        (folder := self.folder / name).mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={megabytes}m,mode=700", "none", folder)
        self.volumes.append(folder)
        return folder

    def prepare(self, size: int, *flags: str, peer_scheme: str = "http", under: Sequence[str] = ()) -> list[Member]:
        """The members, not yet started. A long election timeout keeps a busy machine from causing elections."""
        for name in (f"m{number}" for number in range(1, size + 1)):
            self.volume(name)
            peer_url = f"{peer_scheme}://127.0.0.1:{free_port()}"
            own = ["--metrics=extensive", "--election-timeout=2000", *flags]
            self.members.append(Member(self, [*under, self.etched], name, own, peer_url=peer_url))
            self.members[-1].metrics_url = f"http://127.0.0.1:{free_port()}"
        return form_cluster(self.members)

    def start(self, size: int, *flags: str, **options: str | Sequence[str]) -> list[Member]:
        started = [member.start() for member in self.prepare(size, *flags, **options)]
        return [member.ready() for member in started]

    def by_role(self) -> list[Member]:
        """The leader comes first."""
        return sorted(self.members, key=lambda member: -member.metric("etcd_server_is_leader"))

    def monitor(self) -> None:
        """Returns once Prometheus has a few samples of every member."""
        self.prometheus.scrape(self.job, [it.metrics_url.removeprefix("http://") for it in self.members])
        scraped = f'count(sum_over_time(up{{job="{self.job}"}}[{5 * MINUTE}s]) >= 3)'
        eventually("the first scrapes", lambda: self.prometheus.value(scraped) == len(self.members), pause=1)

    def alerts(self, states: str = "firing") -> set[str]:
        """The rules that have ever been in one of these states."""
        found = self.prometheus.query(f'last_over_time(ALERTS{{job="{self.job}",alertstate=~"{states}"}}[1h])')
        return {f"{it['metric']['alertname']}:{it['metric']['severity']}" for it in found}

    def repeat(self, request: Callable[[int], object], seconds: float) -> None:
        """Makes a request at this interval for as long as the cluster runs. It gets its number."""

        def client() -> None:
            for number in itertools.count():
                due = time.monotonic() + seconds
                try:
                    request(number)
                except (OSError, http.client.HTTPException, ValueError) as error:
                    self.errors.append(repr(error))
                if self.has_ended.wait(max(0, due - time.monotonic())):
                    return

        self.clients.append(threading.Thread(target=client, daemon=True))
        self.clients[-1].start()

    def check_load(self) -> None:
        assert all(client.is_alive() for client in self.clients) and not self.errors, f"clients failed: {self.errors[:3]}"

    def delay_syncs(self, member: Member, seconds: float) -> None:
        calls = "fsync,fdatasync"
        inject = f"-einject={calls}:delay_enter={round(seconds * 1e6)}"
        self.spawn("strace", "strace", "-f", "-qq", "-o/dev/null", f"-etrace={calls}", inject, f"-p{member.process.pid}")

    def openssl(self, arguments: str) -> None:
        run("openssl", *arguments.split(), cwd=self.folder)

    def issue(self, name: str, days: int, issuer: str = "", is_ca: bool = False) -> None:
        """Writes NAME.pem, and NAME.key unless it exists. So a second call is a renewal."""
        if not (self.folder / f"{name}.key").exists():
            self.openssl(f"genpkey -algorithm ed25519 -out {name}.key")
        signer = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else ""
        extension = "basicConstraints=CA:true" if is_ca else "subjectAltName=IP:127.0.0.1"
        self.openssl(f"req -x509 -config /dev/null -key {name}.key -subj /CN={name} -days {days} {signer} -addext {extension} -out {name}.pem")

    def publish_chain(self) -> None:
        self.replace("chain.pem", "".join((self.folder / f"{it}.pem").read_text() for it in ["member", "intermediate"]))
        self.replace("trusted.pem", (self.folder / "root.pem").read_text())

    def publish_crl(self, seconds: int) -> None:
        (self.folder / "index.txt").touch()
        (self.folder / "ca.conf").write_text("[ca]\ndefault_ca = own\n[own]\ndatabase = index.txt\ndefault_md = default\n")
        self.openssl(f"ca -gencrl -config ca.conf -cert root.pem -keyfile root.key -crlsec {seconds} -out new.crl")
        self.replace("revoked.crl", (self.folder / "new.crl").read_text())

    def replace(self, name: str, text: str) -> None:
        (self.folder / "replacement").write_text(text)
        (self.folder / "replacement").rename(self.folder / name)

    def start_encrypted(self, size: int, *flags: str) -> list[Member]:
        """The peer port has a chain of three certificates, and a CRL."""
        self.issue("root", 900, is_ca=True)
        self.issue("intermediate", 400, "root", is_ca=True)
        self.issue("member", 90, "intermediate")
        self.publish_chain()
        self.publish_crl(86400)
        files = {"cert": "chain.pem", "key": "member.key", "trusted-ca": "trusted.pem", "crl": "revoked.crl"}
        return self.start(size, *(f"--peer-{flag}-file={name}" for flag, name in files.items()), *flags, peer_scheme="https")


def fill(file: Path, megabytes: int) -> None:
    """Appends that much, or as much as fits."""
    with contextlib.suppress(OSError), open(file, "ab", buffering=0) as filler:
        for _ in range(megabytes):
            filler.write(bytes(1 << 20))
