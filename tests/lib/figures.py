"""The lines in which a benchmark reports its results to benches/all. benches/shared/figure.rs writes them too."""

PREFIX = "figure: "


def figure(name: str, value: float) -> None:
    print(f"{PREFIX}{name} = {value:.6g}", flush=True)


def parse(output: str) -> dict[str, float]:
    lines = [line.removeprefix(PREFIX).rpartition(" = ") for line in output.splitlines() if line.startswith(PREFIX)]
    figures = {name: float(value) for name, _, value in lines}
    assert len(figures) == len(lines), f"a figure is reported twice:\n{output}"
    return figures
