"""Warms up the fork server of `processes.py`: imports modules, builds the CLI and compiles mail templates."""

import gc
from importlib import import_module

from typer.main import get_command
from typer.testing import CliRunner

from veltrix.cli.app import app
from veltrix.services.notification.mail.built_in_texts import built_in_texts

_MODULES = (
    *("app.cluster", "app.embedded", "app.process", "app.serving", "services.registration.service"),
    *(f"app.cluster_services.{name}" for name in ("notification", "processing", "registration", "ticker")),
    *("cli.common.failures", "cli.common.output", "cli.serve", "lab.simulator.explore"),
    *("ops.backup", "ops.move", "ops.restoring.backup_copy", "ops.restoring.ports", "ops.restoring.restore"),
)

import_module("rich.progress")
for module in _MODULES:
    import_module(f"veltrix.{module}")
built_in_texts().load()
# Typer loads its option parsing lazily, so trigger it with an invalid command.
CliRunner().invoke(app, ["serve", "--port", "none"])

COMMAND = get_command(app)
"""The CLI is built once, because building it takes longer than running most commands."""

# Otherwise each process would search these objects for garbage, and thereby copy their memory pages.
gc.collect()
gc.freeze()
