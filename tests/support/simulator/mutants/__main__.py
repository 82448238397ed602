"""`make mutants`: checks that the fault simulator detects deliberate bugs (mutants).

For each mutant, a search runs the simulator with one seed after another, until the invariant ("law") that the
bug should break is violated. A mutant marked as equivalent has no observable effect, and need not be found.

Commit the changes that the search makes to `seeds.json`. When you move a patched line, move its patch.
"""

from __future__ import annotations

import argparse
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from rich.console import Console

from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.matrix import MatrixError, failures_without_bugs, look_for
from tests.support.simulator.mutants.search import KNOWN_SEEDS, Search, known_seeds

OTHERS_SHOWN = 5
"""How many violations of other invariants are printed if the intended invariant missed the bug."""


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.support.simulator.mutants", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="MUTANT", help="only these (default: all)")
    parser.add_argument("--first", type=int, default=0, metavar="SEED", help="the first seed")
    parser.add_argument("--most", type=int, metavar="N", help="seeds for each bug (default: its own budget)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes at once")
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in MUTANTS]:
        parser.error(f"there is no mutant {unknown[0]!r}; there are: {', '.join(MUTANTS)}")
    return options


def main() -> int:
    """Return 1 if a bug goes undetected or the unmodified code fails."""
    options = arguments()
    console = Console(highlight=False, markup=False, emoji=False, soft_wrap=True)
    names = options.names or list(MUTANTS)
    searches = list[Search]()
    with ThreadPoolExecutor(options.jobs) as pool:
        for result in pool.map(lambda name: _search_or_error(name, options), names):
            if isinstance(result, MatrixError):
                console.print(f"ERROR {result}")
                continue
            console.print(_describe(result))
            searches.append(result)
            _save_detecting_seed(result)
    failures = list(failures_without_bugs(searches))
    passed = sum(search.passed for search in searches)
    console.print(*failures, f"{passed} of {len(names)} bugs are found by their law or equivalent.", sep="\n")
    return int(passed < len(names) or bool(failures))


def _search_or_error(name: str, options: argparse.Namespace) -> Search | MatrixError:
    try:
        return look_for(name, options.first, options.most)
    except MatrixError as error:
        return error


def _describe(search: Search) -> str:
    mutant = MUTANTS[search.mutant]
    head = f"{'ok' if search.passed else 'FAIL':5} {mutant.name} (runs: {search.runs}, CPU: {search.cpu_s} s)"
    if search.complaint:
        return f"{head}: {'scenario' if search.seed is None else f'seed {search.seed}'}: {search.complaint}"
    if mutant.equivalent:
        return f"{head}: equivalent"
    others = "".join(f"\n      another law: {complaint}" for complaint in search.others[:OTHERS_SHOWN])
    return f'{head}: not found by the law "{mutant.breaks}"{others}'


def _save_detecting_seed(search: Search) -> None:
    """Record the seed that detected the bug, and drop the seeds of mutants that no longer exist."""
    if search.seed is not None and search.passed:
        seeds = known_seeds() | {search.mutant: search.seed}
        current = {name: seeds[name] for name in MUTANTS if name in seeds}
        KNOWN_SEEDS.write_text(json.dumps(current, indent=2) + "\n", encoding="utf-8")


if __name__ == "__main__":
    sys.exit(main())
