"""`make twins`: plays fresh stories on the two installations of each twin, and prints what differs."""

import argparse
import gc
import random
import sys
import time
import traceback
from itertools import product

from tests.support.twins.play import play_twin
from tests.support.twins.table import TWINS


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--twin", choices=list(TWINS), help="only this twin")
    parser.add_argument("--seed", type=int, help="the first seed; without --count, the only one")
    parser.add_argument("--count", type=int, help="how many stories (default: 20)")
    parser.add_argument("--show", type=int, default=20, help="how many differences of a story to print")
    options = parser.parse_args()
    first = random.randrange(10**4, 10**9) if options.seed is None else options.seed
    count = options.count or (20 if options.seed is None else 1)
    runs = list(product(range(first, first + count), [options.twin] if options.twin else TWINS))
    failed, started_s = list[str](), time.process_time()
    for seed, name in runs:
        story_started_s = time.process_time()
        try:
            failure = play_twin(TWINS[name], seed).failure(options.show)
        except Exception:  # the other stories go on
            failure = traceback.format_exc()
        gc.collect()
        gc.freeze()  # later collections skip the code and its caches
        if failure:
            failed.append(f"{name} {seed}")
        verdict = f"FAILED\n{failure}" if failure else "equal"
        sys.stdout.write(f"{name} {seed} ({time.process_time() - story_started_s:.1f} s): {verdict}\n")
        sys.stdout.flush()
    each_s = (time.process_time() - started_s) / len(runs)
    sys.stdout.write(
        f"{len(runs)} stories, {each_s:.1f} s of CPU each; failed: {', '.join(failed) or 'none'}\n"
    )
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
