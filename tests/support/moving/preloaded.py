"""Imports modules in the fork server of `killed.py`, so that its child processes start quickly."""

from importlib import import_module

from typer.main import get_command

from veltrix.cli.app import app

for module in (
    *("rich.progress", "veltrix.app.process", "veltrix.cli.common.failures", "veltrix.cli.common.output"),
    *(
        "veltrix.ops.backup",
        "veltrix.ops.restoring.backup_copy",
        "veltrix.ops.restoring.restore",
    ),
    "veltrix.ops.restoring.ports",
    *("veltrix.app.serving", "veltrix.app.embedded", "veltrix.ops.move"),
):
    import_module(module)

COMMAND = get_command(app)
"""The CLI is built once, because building it takes longer than running most commands."""
