"""`python -m benchmarks.memberships`: how long a large membership list takes to import, renew and show.

An import's time includes the upload and the preview, as in the console.
"""

import argparse
import asyncio
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Any

from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from benchmarks.age.installations import Cluster, Installation, OneMachine
from benchmarks.age.owner import Owner


def spreadsheet(numbers: range, year: int) -> bytes:
    rows = [f"{number};Müller;Jörg {number};member{number}@example.org;31.12.{year}" for number in numbers]
    return "\r\n".join(["Nr.;Name;Vorname;E-Mail;Bezahlt bis", *rows]).encode("cp1252")


async def import_file(owner: Owner, path: str, content: bytes) -> Any:
    """Return the import's report."""
    uploaded = await owner.http.post(f"{path}/uploads", content=content, headers={"content-type": "text/csv"})
    upload_path = f"{path}/uploads/{uploaded.raise_for_status().json()['id']}"
    (await owner.http.post(f"{upload_path}/preview", json={})).raise_for_status()
    imported = await owner.http.post(f"{upload_path}/import", json={"end_missing": True})
    return imported.raise_for_status().json()


async def measure_list(installation: Installation, entries: int) -> Table:
    owner = await Owner.sign_in(installation, "club")
    created = await owner.http.post("/v1/membership-lists", json={"name": "Club members"})
    list_id = created.raise_for_status().json()["id"]
    path = f"/v1/membership-lists/{list_id}"
    table = Table("what", "measured", "goal", box=SIMPLE_HEAD, pad_edge=False)
    turnover = entries // 10
    for content in (
        spreadsheet(range(entries), 2098),
        spreadsheet(range(turnover, entries + turnover), 2099),
    ):
        started_s = monotonic()
        report = await import_file(owner, path, content)
        counts = ", ".join(
            f"{report[result]['count']:,} {result}" for result in ("added", "updated", "missing")
        )
        table.add_row(f"import: {counts}", f"{monotonic() - started_s:.1f} s", "60 s")
        assert (await owner.get(path)).json()["current"] == entries
    for what, page in (
        ("the list's page", f"/console/memberships/{list_id}"),
        ("a search in it", f"/console/memberships/{list_id}?q=jorg+{entries}"),
        ("a member's page", f"/console/people/person?email=member{entries}@example.org"),
    ):
        table.add_row(what, f"{(await owner.get(page)).elapsed.total_seconds() * 1000:.0f} ms")
    return table


async def measure(directory: Path, engine: str, entries: int) -> Table:
    with closing(OneMachine(directory)) as server:
        if engine == "sqlite":
            return await measure_list(server, entries)
    with closing(Cluster(directory)) as cluster:
        await cluster.start(directory / "data")
        return await measure_list(cluster, entries)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("engine", choices=("sqlite", "postgres"))
    parser.add_argument("--entries", type=int, default=50_000)
    args = parser.parse_args()
    facts = machine.facts()
    with TemporaryDirectory(prefix="veltrix-bench-") as directory:
        table = asyncio.run(measure(Path(directory), args.engine, args.entries))
    table.add_section()
    for name, value in facts:
        table.add_row(name, value)
    Console(highlight=False).print(table)


if __name__ == "__main__":
    main()
