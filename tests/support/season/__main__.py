"""`make season`: plays six months of three organizers under faults, and checks that nothing stays owed.

Each seed then plays a restart and restores on real storage.
"""

import argparse
import asyncio
import gc
import secrets
import sys
import time

from tests.support.season.play import play
from tests.support.season.programme import SEASON, SHORT_SEASON
from tests.support.season.real_storage import play_on_real_storage


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**6), help="the first seed")
    parser.add_argument("--count", type=int, default=1, help="how many seasons")
    parser.add_argument("--short", action="store_true", help="play three weeks, as the tests do")
    parser.add_argument("--trace", action="store_true", help="print steps, faults, requests and logs")
    options = parser.parse_args()
    failed = []
    for seed in range(options.seed, options.seed + options.count):
        began_s = time.process_time()
        sys.stdout.write(f"Playing seed {seed} …\n")
        sys.stdout.flush()
        report = play(seed, SHORT_SEASON if options.short else SEASON, tracing=options.trace)
        gc.collect()
        if options.trace:
            sys.stdout.writelines(f"{line}\n" for line in report.lines)
        sys.stdout.write(f"{report}\n{time.process_time() - began_s:.0f} s of CPU\n\n")
        try:
            asyncio.run(play_on_real_storage(seed))
            sys.stdout.write("On real storage, no access returned, and no id was used twice.\n\n")
        except AssertionError as broken:
            report.violations.append(str(broken))
            sys.stdout.write(f"✗ on real storage: {broken}\n\n")
        if report.violations:
            failed.append(seed)
    sys.stdout.write(f"{options.count - len(failed)} of {options.count} seasons kept all laws.\n")
    sys.stdout.writelines(f"To investigate: make season SEED={seed} TRACE=1\n" for seed in failed)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
