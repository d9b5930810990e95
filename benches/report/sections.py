"""The commands of each section. Each measures one server once, and prints figures (tests/lib/figures.py)."""

from dataclasses import dataclass

SERVERS = ("etched", "etcd")


@dataclass(frozen=True)
class Section:
    commands: list[str]
    servers: tuple[str, ...] = SERVERS
    # A regular expression for the figures that the page shows only if etcd wins them.
    minor: str | None = None
    # Whether the page shows the ratio to etcd besides etcd's value.
    shows_ratios: bool = False
    # Whether one run takes so long that it is not repeated.
    is_single_run: bool = False

    def rounds(self, wanted: int) -> int:
        return min(wanted, 1) if self.is_single_run else wanted


SPEED = "benches/speed/run {server} "
OPERATIONS = "benches/operations/run {server} "
VERSUS = "{versus_etcd} --only {name} --{name} {server} "
ATTACKS = "benches/attacks/run {flag} {server} --seconds 4 "
LONE_PUTS = SPEED + "--workloads put-1 "

SECTIONS: dict[str, Section] = {
    "speed": Section(
        [SPEED + "--idle 3", SPEED + "--tls --members 1 --workloads put-1000 get-1000"],
        minor="Gets, one client|Gets.*TLS|one client.*: |three members.*: ",
        shows_ratios=True,
    ),
    # It runs both servers itself, and its figures are ratios.
    "operations": Section([OPERATIONS], ("etched",)),
    "threads": Section(
        ["env ETCD_CONNECTION_THREADS=1 " + VERSUS + "speed --nodes 1 --workloads put-1000,get-1000"],
        ("etched",),
        minor="requests/s|CPU",
    ),
    "busy": Section(
        [
            LONE_PUTS + "--beside spinners --scale 0.5",
            LONE_PUTS + "--beside compilers --scale 0.5",
            LONE_PUTS + "--beside writers --scale 0.1",
            LONE_PUTS + "--cores 0.5",
            SPEED + "--workloads put-1000 --members 1 --cores 0.5 --scale 0.3",
        ],
        minor="CPU",
        shows_ratios=True,
    ),
    "kubernetes": Section([VERSUS + "kubernetes", VERSUS + "incompressible"]),
    "churn": Section([VERSUS + "churn"], is_single_run=True),
    "churn-cluster": Section([VERSUS + "churn --nodes 3 --megabytes 9000"], is_single_run=True),
    "million-keys": Section([VERSUS + "million-keys"], minor="from before|meanwhile"),
    "large-store": Section([VERSUS + "large-store"], minor="under updates|meanwhile"),
    "maintenance": Section([VERSUS + "maintenance --megabytes 4000"], minor="anonymous|^Rest"),
    "beyond-memory": Section(
        ["env ETCHED={server} {versus_etcd} --only etched --etched benches/in-500-mb maintenance --megabytes 4000"],
        ("etched",),
        minor="anonymous|^Rest",
    ),
    "backups": Section(["tests/backups/run {server}"], ("etched",)),
    "failover": Section([VERSUS + "failover", VERSUS + "crash"]),
    "leases": Section(
        [VERSUS + mode for mode in ["grants", "keep-alives", "expiry", "mass-expiry --leases 25000"]],
        minor="Restart|[Kk]eep-alive|Bytes|The same|p99|CPU|at once",
    ),
    "watches": Section(
        ["{watch} {server}", "{member} --server {server} --seconds 5"],
        minor="The same|that load|compacted|idle|one key|unread|single",
    ),
    "attacks": Section(
        [ATTACKS, ATTACKS + "--tls --only reconnect", ATTACKS + "--peer --only garbage"],
        minor="^(?!No attack|Unread|Large)",
    ),
}
# These run only on request, and are not on the page.
EXTRAS: dict[str, Section] = {
    "footprint": Section([VERSUS + "footprint"]),
    "soak": Section([VERSUS + "soak"], ("etched",)),
}
# Each program once.
SMOKE: dict[str, Section] = {
    "speed": Section([SPEED + "--members 1 --scale 0.02"]),
    "operations": Section([OPERATIONS + "-scale 0.01"], ("etched",)),
    "leases": Section([VERSUS + "keep-alives --seconds 1"]),
    "watches": Section(["{watch} {server} --only one-key", "{member} watch --server {server} --seconds 1"]),
    "attacks": Section([ATTACKS + "--only garbage --seconds 1"]),
}
