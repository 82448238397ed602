"""`python -m benchmarks.compare`: measures Veltrix beside pretix, prints tables, and draws a chart.

`make compare` installs the programs first. Both products sell free tickets of one limited event, commit
durably, and send each mail to the same SMTP server. They share the cores with the load generator.
"""

import argparse
import signal
import socket
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks import machine
from benchmarks.compare import chart, table
from benchmarks.compare.comparison import Comparison, InvalidSale, Sizes
from benchmarks.compare.pretix.installation import PretixError
from benchmarks.compare.results import Results
from benchmarks.servers import ROOT
from veltrix.app.process import raise_file_limit
from veltrix.lab.cluster.local import ClusterError
from veltrix.lab.cluster.plan import LOOPBACK

README_CHART = ROOT / "docs/pictures/compare.svg"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.compare", description=__doc__)
    parser.add_argument(
        "--quick", action="store_true", help="shows that it works, and puts the chart beside the raw results"
    )
    parser.add_argument(
        "--results",
        type=Path,
        default=ROOT / f"var/compare/{datetime.now(UTC):%Y%m%d-%H%M%S}.json",
        help="the file for the raw results (default: in var/compare); an existing file is only reported",
    )
    return parser.parse_args()


def measure(file: Path, *, is_quick: bool) -> None:
    """Run the comparison, and rewrite `file` after each measurement."""
    began_s = time.monotonic()

    def log(text: str) -> None:
        minutes, seconds = divmod(round(time.monotonic() - began_s), 60)
        print(f"[{minutes:2}:{seconds:02}] {text}", file=sys.stderr, flush=True)

    raise_file_limit()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # must stop the servers too
    sizes = Sizes.quick() if is_quick else Sizes()
    results = Results(dict(machine.facts()), is_quick)
    file.parent.mkdir(parents=True, exist_ok=True)
    results.write(file)
    log(f"raw results: {file}")
    with (
        TemporaryDirectory(prefix="veltrix-compare-", dir="/var/tmp") as name,  # /tmp may be in memory
        socket.create_server((LOOPBACK, 0)) as smtp,
    ):
        Path(name).chmod(0o755)  # for PostgreSQL's user
        Comparison(sizes, Path(name), smtp, results, lambda: results.write(file), log).run()
    log("done")


def main() -> int:
    args = parse_arguments()
    if not args.results.exists():
        try:
            measure(args.results, is_quick=args.quick)
        except (PretixError, ClusterError, InvalidSale) as error:
            print(error, file=sys.stderr)
    results = Results.read(args.results)
    print(table.markdown(results))
    if results.failures:
        print("", *(f"FAILED: {failure}" for failure in results.failures), sep="\n")
        return 1
    picture = args.results.with_suffix(".svg") if results.is_quick else README_CHART
    picture.write_text(chart.svg(results), encoding="utf-8")
    print(f"\nChart: {picture}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
