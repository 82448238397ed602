"""Runs trials of early failover, as root. The exit code is 1 if a commit is lost or a host harmed."""

import argparse
import asyncio
import sys

from tests.support.failover.faults import FAULTS
from tests.support.failover.testbed import running_testbed
from tests.support.failover.trials import HEADER, run_trial


async def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("faults", nargs="+", choices=FAULTS, metavar="FAULT", help=", ".join(FAULTS))
    parser.add_argument("--repeat", type=int, default=1)
    parser.add_argument("--off", action="store_true", help="turn early failover off, for comparison")
    options = parser.parse_args()
    async with running_testbed(early_failover=not options.off) as bed:
        print(HEADER)  # noqa: T201 - the table is the result
        outcomes = [await run_trial(bed, FAULTS[name]) for name in options.faults * options.repeat]
    return any(outcome.lost or outcome.harm for outcome in outcomes)


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
