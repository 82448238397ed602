"""`python -m benchmarks.disaster`: data loss and downtime after losing a machine, and replication cost.

It uses the tests' SeaweedFS (`make engines`) and their double of Stripe. Every disaster fails unless the
audit passes and the restore names exactly the lost online payments.
"""

import argparse
import asyncio
import random
import statistics
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from rich.console import Console

from tests.support.paths import ROOT
from tests.support.replica.disaster import Outcome, Sale, replicated_sale
from tests.support.replica.storage import S3, running_s3_server
from veltrix.app.process import run_on_fast_loop

PARTS = ("steady", "rush", "outage", "large", "cpu")
ORDERS_PER_S = 25
RUSH_BUYERS = 100
log = Console(highlight=False, soft_wrap=True).print


@asynccontextmanager
async def new_sale(s3: S3 | None) -> AsyncIterator[Sale]:
    with tempfile.TemporaryDirectory(prefix="disaster-") as name:
        settings = s3.settings(Path(name).name) if s3 else {}
        settings["PYTHONPATH"] = str(ROOT / "src")  # new processes, instead of the tests' preloaded ones
        async with replicated_sale(Path(name), settings) as sale:
            if s3:
                await sale.machine.wait_until_replicated()
            yield sale


async def rush(sale: Sale, orders: int) -> None:
    await asyncio.gather(*(sale.run_buyer(orders // RUSH_BUYERS, pays=False) for _ in range(RUSH_BUYERS)))


async def disaster(part: str, s3: S3, sizes: argparse.Namespace) -> Outcome:
    async with new_sale(s3) as sale:
        if part == "large":
            await rush(sale, sizes.orders)
        if part == "outage":
            s3.is_down = True
            await asyncio.gather(
                *(sale.run_buyer(sizes.away, pays=pays, every_s=1) for pays in (False, True))
            )
            s3.is_down, back_s = False, time.monotonic()
            await sale.machine.wait_until_replicated()
            log(f"outage: caught up within {time.monotonic() - back_s:.1f} s, after {sizes.away} s away")
        crowd = sale.start_buyers(ORDERS_PER_S, RUSH_BUYERS if part == "rush" else 0)
        await asyncio.sleep(random.uniform(4, 8))
        return await sale.destroy_and_restore(crowd)


def cpu_s(sale: Sale) -> float:
    """Return the CPU time of Veltrix and Litestream, excluding the storage server and the buyers."""
    return sum(sum(process.cpu_times()[:4]) for process in sale.machine.processes())


async def rush_cpu_s(s3: S3 | None, orders: int) -> float:
    async with new_sale(s3) as sale:
        await rush(sale, RUSH_BUYERS)
        before_s = cpu_s(sale)
        await rush(sale, orders)
        return cpu_s(sale) - before_s


async def compare_cpu(s3: S3, sizes: argparse.Namespace) -> None:
    ratios = []
    for _ in range(sizes.rounds):
        without_s, with_s = await rush_cpu_s(None, sizes.orders), await rush_cpu_s(s3, sizes.orders)
        log(f"cpu: {without_s:.2f} s without and {with_s:.2f} s with a replica, for {sizes.orders:,} orders")
        ratios.append(with_s / without_s)
    log(f"cpu: median {statistics.median(ratios) - 1:+.1%}")


async def measure(sizes: argparse.Namespace) -> None:
    with tempfile.TemporaryDirectory(prefix="disaster-") as name:
        async with running_s3_server(Path(name)) as s3:
            for part in sizes.parts:
                if part == "cpu":
                    await compare_cpu(s3, sizes)
                    continue
                for _ in range({"steady": sizes.runs, "rush": sizes.rounds}.get(part, 1)):
                    outcome = await disaster(part, s3, sizes)
                    log(
                        f"{part}: lost {outcome.lost_s:.2f} s, {outcome.lost_orders:,} of {outcome.orders:,} "
                        f"orders and {outcome.lost_payments} of {outcome.payments} payments (all named); "
                        f"selling again after {outcome.down_s:.1f} s"
                    )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.disaster", description=__doc__)
    parser.add_argument("parts", nargs="+", choices=PARTS)
    parser.add_argument("--runs", type=int, default=20, help="disasters of steady (default: 20)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of rush and cpu (default: 3)")
    parser.add_argument("--orders", type=int, default=30_000, help="of large and cpu (default: 30,000)")
    parser.add_argument("--away", type=int, default=600, help="seconds of the outage (default: 600)")
    run_on_fast_loop(measure(parser.parse_args()))


if __name__ == "__main__":
    main()
