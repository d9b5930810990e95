"""The lines in which a benchmark reports its results to benches/all. benches/shared/figure.rs writes them too."""

PREFIX = "figure: "
SAMPLE_PREFIX = "sample: "


def figure(name: str, value: float) -> None:
    print(f"{PREFIX}{name} = {value:.6g}", flush=True)


def parse(output: str) -> dict[str, float]:
    lines = [line.removeprefix(PREFIX).rpartition(" = ") for line in output.splitlines() if line.startswith(PREFIX)]
    figures = {name: float(value) for name, _, value in lines}
    assert len(figures) == len(lines), f"a figure is reported twice:\n{output}"
    return figures


def parse_samples(output: str) -> list[dict[str, float]]:
    """A time series: each line has pairs of the form `name=value`."""
    lines = [line.removeprefix(SAMPLE_PREFIX).split() for line in output.splitlines() if line.startswith(SAMPLE_PREFIX)]
    return [{name: float(value) for name, value in (pair.split("=") for pair in line)} for line in lines]
