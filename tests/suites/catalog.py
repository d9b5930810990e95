"""The suites, cheapest first. Their time limits allow for cold builds on two busy cores."""

from dataclasses import replace

from lib import programs
from lib.commands import BUILD, ROOT
from lib.programs import ETCD_RELEASE, ETCD_RELEASES

from . import needs
from .binaries import Binary
from .suite import Needs, Suite

BINARIES = {
    "etched": Binary(BUILD / "release/etched", "cargo build --release"),
    "sim": Binary(BUILD / "sim/etched-sim", "cargo build --profile sim -p etched-sim --features quiet"),
}
RELEASES = [line.split()[0] for line in (ROOT / "tests/released/releases.txt").read_text().splitlines()]
ETCDS = [f"{{target}}/{programs.etcd_folder(release).relative_to(BUILD)}/etcd" for release in ETCD_RELEASES]


def apt(program: str, *packages: str) -> Needs:
    return {program: lambda: needs.apt(program, *packages)}


def pip(package: str, version: str = "") -> Needs:
    return {package: lambda: programs.pip(package, version)}


def module(name: str) -> Needs:
    return GO | {name: lambda: programs.go_source(name)}


def cross(target: str) -> Needs:
    return {f"Rust's standard library for {target}": lambda: needs.rust_target(target), "zig": needs.zigbuild}


def also_with_threads(suite: Suite) -> list[Suite]:
    """Production machines give connections their own threads, which a machine with two cores would never test."""
    commands = [f"env ETCD_CONNECTION_THREADS=4 {command}" for command in suite.commands]
    return [suite, replace(suite, name=f"threads-{suite.name}", commands=commands)]


GO: Needs = {"Go": lambda: needs.conda("go")}
ETCD: Needs = GO | {"etcd": lambda: needs.etcd([ETCD_RELEASE], "etcdctl", "etcdutl")}
EVERY_ETCD: Needs = ETCD | {"older releases of etcd": lambda: needs.etcd(ETCD_RELEASES, "etcdutl")}
KUBERNETES: Needs = {"Kubernetes' server binaries": needs.kubernetes}
PROMETHEUS: Needs = {"root on x86-64 Debian": needs.namespaces, "Prometheus": programs.prometheus, "Jsonnet": programs.jsonnet}
PROMETHEUS |= apt("ip", "iproute2") | apt("openssl", "openssl")
KUBELETS: Needs = EVERY_ETCD | {"root on x86-64 Debian with cgroup v1, and a kubelet": needs.kubelets}
CHART: Needs = KUBELETS | {"Helm": programs.helm} | module(programs.CERT_MANAGER) | module(programs.PROMETHEUS_OPERATOR)
KUBEADM_PAGE = ("docs/operate/kubeadm.md",)
PROTOC = apt("protoc", "protobuf-compiler", "libprotobuf-dev")
ARM64 = cross("aarch64-unknown-linux-musl") | apt("qemu-aarch64-static", "qemu-user-static")
WINDOWS = cross("x86_64-pc-windows-gnu") | apt("wine", "wine", "wine64")
RELEASE_FILES: Needs = {"root on x86-64 Debian": needs.namespaces, **cross("x86_64-unknown-linux-musl"), **ARM64}
RELEASE_FILES |= GO | KUBERNETES | {"podman and Compose": needs.containers, "llvm-profdata": needs.llvm_profdata}
RELEASE_FILES |= cross("aarch64-unknown-linux-gnu") | apt("/usr/aarch64-linux-gnu/lib/ld-linux-aarch64.so.1", "libc6-arm64-cross")

SUITES = [
    Suite("page", 20, ["env SIMULATOR={sim} PICTURE={target}/page/failure.png tests/page/run"], {"a browser": needs.browser}),
    Suite("backups", 20, ["tests/backups/run {etched}"], {"MinIO": lambda: programs.conda("minio", "minio-server")}),
    Suite("operator", 20, ["tests/operator/run {etched}"], ETCD),
    Suite("monitoring", 20, ["tests/monitoring/run {etched}"], ETCD | PROMETHEUS | apt("strace", "strace")),
    Suite("snapshots", 30, ["tests/snapshots/run {etched}"], ETCD),
    *also_with_threads(Suite("apiserver", 30, ["tests/kubernetes/apiserver {etched}"], KUBERNETES)),
    Suite("apiserver-distant", 30, ["tests/kubernetes/distant {etched}"], KUBERNETES),
    Suite("apiserver-takeover", 30, ["tests/kubernetes/apiserver {etched} " + ETCDS[-1]], KUBERNETES | ETCD),
    Suite("tenants", 45, ["tests/tenants/run {etched}"], KUBERNETES | ETCD | apt("openssl", "openssl")),
    Suite("with-etcd", 45, ["tests/runbooks/with-etcd {etched} " + " ".join(ETCDS)], EVERY_ETCD),
    Suite("clients", 30, ["tests/clients/run {etched}"], GO | pip("etcd3gw")),
    Suite("vitess", 30, ["tests/clients/vitess {etched}"], module(programs.VITESS)),
    Suite("porcupine", 30, ["tests/porcupine/run {sim}"], GO),
    Suite("chaos", 30, ["tests/chaos/run {etched} {sim}"], ETCD),
    *also_with_threads(Suite("conditions", 45, ["tests/conditions/run {etched} {sim}"], ETCD | apt("strace", "strace"))),
    *also_with_threads(
        Suite("differential", 45, ["tests/differential/run -etched {etched}"], ETCD, ("docs/reference/differences.md",))
    ),
    Suite("v2-differential", 30, ["tests/v2/differential {etched}"], EVERY_ETCD),
    *also_with_threads(Suite("v2-limits", 20, ["tests/v2/limits {etched}"], {"root on x86-64 Debian": needs.namespaces})),
    Suite("threads-limits", 30, ["env ETCD_CONNECTION_THREADS=4 cargo test --test integration outside::limits"]),
    Suite("v2-moves", 30, ["tests/v2/moves {etched}"], EVERY_ETCD),
    Suite("v2-programs", 45, ["tests/v2/programs {etched}"], EVERY_ETCD | apt("pg_ctlcluster", "postgresql")),
    *also_with_threads(Suite("kubernetes", 60, ["tests/kubernetes/run {etched}"], module(programs.KUBERNETES))),
    Suite("seeds-everything", 60, ["{sim} run everything --seeds 50..109", "{sim} run everything --seeds 8810000..8810059"]),
    Suite("certificates", 60, ["tests/certificates/run 0", "tests/certificates/run 1000"], GO),
    *(
        Suite(f"{'roll' if it == RELEASES[-1] else 'upgrade'}-{it}", 90, [f"tests/released/run roll {it} '' {{etched}}"], {"the Git history": needs.history})
        for it in reversed(RELEASES)
    ),
    Suite("kubeadm-3.5", 45, ["tests/kubelet/kubeadm {etched} move return --etcd=3.5 --megabytes=20"], KUBELETS, KUBEADM_PAGE),
    Suite("chart", 60, ["tests/kubelet/chart {etched}"], CHART, ("docs/operate/kubernetes.md",)),
    Suite("seeds-all", 120, ["{sim} run --all --seeds 0..19"]),
    Suite("seeds-fresh", 120, ["{sim} run --all --seeds {seeds}"]),
    Suite("weeks", 90, ["{sim} run weeks --seeds 0..1"]),
    Suite("probes", 30, ["sim/probes {sim} {target}/probes"]),
    Suite("search", 60, ["{sim} fuzz {target}/search --cpu-seconds 1800"]),
    Suite("takeover", 120, ["tests/takeover/run -etched {etched}"], EVERY_ETCD),
    Suite("assertions", 120, ["cargo test --workspace --profile checked"]),
    Suite("fuzz", 90, ["fuzz/run smoke"], apt("c++", "g++")),
    Suite("benchmarks", 300, ["benches/all --smoke"], ETCD | pip("matplotlib", "~=3.9")),
    Suite("platform-linux-arm64", 90, ["tests/install/platforms linux-arm64"], ARM64),
    Suite("platform-macos", 90, ["tests/install/platforms macos"], cross("aarch64-apple-darwin")),
    Suite("platform-windows", 90, ["tests/install/platforms windows"], WINDOWS),
    Suite("packages", 180, ["tests/install/packages"], PROTOC, ("docs/simulate/embedding.md",)),
    *also_with_threads(Suite("soak", 75, ["tests/soak/run {etched} -churn 500ms"], GO)),
    Suite("coverage", 180, ["{sim} coverage --all --seeds 0..1"]),
    Suite("release-files", 240, ["deploy/release", "tests/install/release"], RELEASE_FILES),
    Suite("kubeadm-release", 240, ["deploy/release", "tests/kubelet/kubeadm {target}/release-files"], RELEASE_FILES | KUBELETS, KUBEADM_PAGE),
    Suite("mutants", 480, ["{sim} mutants --seeds 0..299"]),
]
