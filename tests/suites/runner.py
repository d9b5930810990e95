"""Runs suites in order, leaves out those that have passed already, and prints the table."""

from collections import Counter
from pathlib import Path

from .binaries import Binaries, Binary, BuildFailed
from .job import execute
from .memory import Record, fingerprint, sources
from .suite import Result, Suite


class Runner:
    """`folder` is in the target directory, and holds the logs and the records."""

    def __init__(self, root: Path, folder: Path, binaries: dict[str, Binary]) -> None:
        self.root, self.folder, self.binaries = root, folder, Binaries(binaries, root, folder)

    def record_file(self, suite: Suite) -> Path:
        return self.folder / f"{suite.name}.json"

    def run_one(self, suite: Suite) -> Result:
        try:
            binaries = self.binaries.of(suite)
        except BuildFailed as error:
            return Result("fail", str(error))
        before, file = sources(self.root, suite.pages), self.record_file(suite)
        current, record = fingerprint(before, binaries), Record.load(file)
        # Seeds are kept until they pass, so that a fix meets the seeds that failed.
        if record.passed_with not in ["", current]:
            record = Record()
        notes = [f"seeds {record.seeds}"] if suite.uses("seeds") else []
        if record.passed_with:
            return Result("pass", "; ".join([*notes, "in an earlier run"]), record.seconds)
        record.save(file)
        log = self.folder / f"{suite.name}.log"
        print(suite.name, *notes, ">", log, flush=True)
        values = {name: str(path) for name, path in (binaries | {"target": self.folder.parent}).items()}
        result = execute(suite, values | {"seeds": record.seeds}, self.root, log)
        if changed := before ^ sources(self.root, suite.pages):
            notes.append(f"not remembered, because {min(changed)[0]} changed meanwhile")
        elif result.outcome == "pass":
            Record(record.seeds, current, result.seconds).save(file)
        result.reason = "; ".join(filter(None, [result.reason, *notes]))
        print(f"  {result.outcome} {result.reason}".rstrip(), flush=True)
        return result

    def run(self, suites: list[Suite], restart: bool = False) -> int:
        """Returns the exit code."""
        if restart:
            for suite in suites:
                self.record_file(suite).unlink(missing_ok=True)
        results: dict[str, Result] = {}
        try:
            for suite in suites:
                results[suite.name] = self.run_one(suite)
        except KeyboardInterrupt:
            print(f"\ninterrupted; still to run: {' '.join(it.name for it in suites if it.name not in results)}")
            return 130
        finally:
            print_table(results)
        return int(any(result.outcome == "fail" for result in results.values()))


def print_table(results: dict[str, Result]) -> None:
    rows = [("suite", "result", "time", "reason")]
    for name, result in results.items():
        minutes, seconds = divmod(round(result.seconds), 60)
        rows.append((name, result.outcome, f"{minutes}:{seconds:02}", result.reason))
    width, count = max(len(row[0]) for row in rows), Counter(result.outcome for result in results.values())
    print()
    for name, outcome, time, reason in rows:
        print(f"{name:{width}}  {outcome:7}  {time:>6}  {reason}".rstrip())
    print(f"\n{count['pass']} passed, {count['fail']} failed, {count['skipped']} skipped")
