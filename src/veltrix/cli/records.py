"""`veltrix record`: lists quarantined log records, and skips a record that blocks its partition.

Each record of the log holds one command, and a partition's records are processed in order. A record that
cannot be processed is quarantined (set aside), so that the following records can continue.
"""

from __future__ import annotations

from dataclasses import asdict
from typing import Annotated

import typer

from veltrix.cli.common.options import ConfigFile, DataDirectory, Json, load_config, require_data

app = typer.Typer(help="List records that were set aside, or skip one.", no_args_is_help=True)


@app.command("list")
def list_(file: ConfigFile = None, data: DataDirectory = None, as_json: Json = False) -> None:
    """List records that were set aside, with the reason."""
    config = load_config(file, data=data).config
    require_data(config, "log.db")
    from veltrix.app.process import run_on_fast_loop
    from veltrix.cli.common.output import console, print_json, print_table
    from veltrix.ops.records import list_quarantined

    records = run_on_fast_loop(list_quarantined(config))
    if as_json:
        print_json([asdict(record) for record in records])
        return
    if not records:
        console().print("No record was set aside.", markup=False)
        return
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Partition", "Offset", "Reason"):
        table.add_column(column, overflow="fold")
    for record in records:
        table.add_row(str(record.partition), str(record.offset), Text(record.reason))
    print_table(table)


@app.command("skip")
def skip(
    partition: Annotated[int, typer.Argument(min=0, help="The partition that is stuck.")],
    offset: Annotated[int, typer.Argument(min=0, help="The record that it cannot get past.")],
    reason: Annotated[str, typer.Option(metavar="TEXT", help="Why; stored with the decision.")] = "",
    file: ConfigFile = None,
    data: DataDirectory = None,
    as_json: Json = False,
) -> None:
    """Skip the record at which a partition is stuck. This cannot be undone.

    Its sender gets the answer `quarantined`. On one machine, stop Veltrix first; a cluster may keep running.
    """
    config = load_config(file, data=data).config
    require_data(config, "log.db")
    from veltrix.app.process import run_on_fast_loop
    from veltrix.cli.common.output import print_json, print_text
    from veltrix.ops.records import skip as run

    decision = run_on_fast_loop(run(config, partition, offset, reason))
    kind = decision.kind or "no command"
    if as_json:
        fields = {"partition": partition, "offset": offset, "kind": decision.kind, "event": decision.event}
        print_json({**fields, "command": decision.command, "reason": decision.detail})
    else:
        print_text(
            f"Skipped record {offset} of partition {partition} ({kind}). The partition continues after it."
        )
