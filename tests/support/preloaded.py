"""Warms up the fork server of `processes.py` by importing modules and compiling mail templates."""

import rich.console  # noqa: F401 - that it is loaded is all
from typer.testing import CliRunner

import veltrix.app.cluster
import veltrix.app.embedded
import veltrix.app.serving
import veltrix.cli.app
import veltrix.cli.serve
import veltrix.server.service  # noqa: F401 - that they are loaded is all
from veltrix.cli.app import app
from veltrix.notification.mail.built_in_texts import built_in_texts

built_in_texts().load()
# Typer loads its option parsing lazily, so trigger it with an invalid command.
CliRunner().invoke(app, ["serve", "--port", "none"])
