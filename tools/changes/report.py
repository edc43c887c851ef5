"""Collects the results of all runs by test."""

from collections import Counter, defaultdict
from pathlib import Path

from selection import WHOLE_FILE
from suites import Suite


class Report:
    def __init__(self) -> None:
        self.finished = 0
        self.failures: dict[str, list[Path]] = defaultdict(list)  # the logs of each test's failed runs
        self._runs: Counter[str] = Counter()
        self._skipped: set[str] = set()
        self._longest: dict[str, float] = defaultdict(float)

    def add(self, suite: Suite, log: Path, seconds: float, code: int | None) -> None:
        """Record a run, whose exit code is None if it timed out. Only the log of a failed run is kept."""
        self.finished += 1
        self._longest[suite.label] = max(self._longest[suite.label], seconds)
        results = suite.parse(log.read_text(errors="replace"))
        if code == 0:  # a test may have logged the expected failure of another test program
            results = dict.fromkeys(results, True)
            self._skipped.update(f"{suite.label} {t}" for t in suite.tests if not any(includes(t, r) for r in results))
            log.unlink()
        results["(crashed)"] = not code or not all(results.values())
        results["(timed out)"] = code is not None
        for name, passed in results.items():
            test = f"{suite.label} {name}"
            self._runs[test] += 1
            if not passed:
                self.failures[test].append(log)
                print(f"FAIL {test}: {log}")

    def print_summary(self) -> None:
        if slowest := sorted(self._longest.items(), key=lambda item: -item[1])[:5]:
            print("\nLongest runs:", ", ".join(f"{label} {seconds:.0f} s" for label, seconds in slowest))
        if self._skipped:
            print("\nSkipped (these may need SEMA_LONG=1, or a CI step's setup):", *sorted(self._skipped), sep="\n  ")
        if self.failures:
            print("\nFailures:")
        for test, logs in sorted(self.failures.items()):
            print(f"  {len(logs)} of {self._runs[test]}  {test}  {logs[0]}")


def includes(test: str, result: str) -> bool:
    """Report whether a result belongs to a test or to one of its cases."""
    return test in (result, WHOLE_FILE) or result.startswith((test + "/", test + "[", test + "::"))
