"""The `veltrix` command and its subcommands.

Only the module of the wanted command is imported, and command bodies import what they need, so that it starts
fast. `app` has all commands, for the tests and for completion in shells.
"""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Container
from importlib import import_module
from typing import Annotated, Any, Final, NamedTuple

import typer

from veltrix.cli.commit import version_string
from veltrix.cli.common.exit_codes import ExitCode, table
from veltrix.cli.common.options import Json
from veltrix.cli.help import Commands


class CommandLocation(NamedTuple):
    """A subcommand's module, the name of its function or Typer group there, and its help summary."""

    module: str
    name: str
    summary: str


COMMAND_LOCATIONS: Final = {
    "setup": CommandLocation("setup", "setup", "Turn this Debian or Ubuntu machine into a server."),
    "serve": CommandLocation("serve", "serve", "Run the whole platform on this machine."),
    "run": CommandLocation("serve", "run", "Run one service of a cluster."),
    "demo": CommandLocation("lab.load", "demo", "Show the whole platform under load."),
    "load": CommandLocation("lab.load", "load", "Send many registrations at once and check every response."),
    "plan": CommandLocation("plan.command", "plan", "Predict whether an on-sale will hold."),
    "doctor": CommandLocation("doctor", "doctor", "Check a deployment end to end."),
    "top": CommandLocation("top.command", "top", "Show processes, rates, latencies and lag, live."),
    "trace": CommandLocation("trace", "trace", "Show the path of one registration, step by step."),
    "audit": CommandLocation("audit", "audit", "Compare the ledger with a replay of the log."),
    "vault": CommandLocation("vault", "app", "Check and recover keys, and save the master key."),
    "draw": CommandLocation("draws", "app", "Check a draw from its published files."),
    "move": CommandLocation("maintenance", "move", "Move a data directory into an empty cluster."),
    "backup": CommandLocation("backup", "backup", "Copy the data of a running platform."),
    "restore": CommandLocation(
        "maintenance", "restore", "Put a backup back, or continue after losing the log."
    ),
    "event": CommandLocation("events", "app", "List events."),
    "key": CommandLocation("keys", "app", "Manage API keys."),
    "member": CommandLocation("members", "app", "Manage who may use the console."),
    "template": CommandLocation("templates", "app", "Manage mail templates."),
    "endpoint": CommandLocation("endpoints", "app", "Manage webhook endpoints."),
    "notice": CommandLocation("notices", "app", "List notices, send them again, and release held ones."),
    "suppression": CommandLocation("suppressions", "app", "Manage addresses that get no mail."),
    "person": CommandLocation("people", "app", "Export or erase the data of a person."),
    "payments": CommandLocation("payments", "app", "Check online payments."),
    "record": CommandLocation("records", "app", "List records that were set aside, or skip one."),
    "bounce": CommandLocation("suppressions", "bounce", "Process a bounced mail from standard input."),
    "config": CommandLocation("config", "app", "Show and check the configuration."),
    "simulate": CommandLocation(
        "lab.simulate", "app", "Test the services in simulated time with random faults."
    ),
    "cluster": CommandLocation(
        "lab.rehearse", "cluster_app", "Prepare a cluster, change its settings, or run a test cluster here."
    ),
}
"""The location of each subcommand, by name."""


def with_commands(wanted: Container[str]) -> typer.Typer:
    """Build the CLI, importing only the `wanted` commands. The others are placeholders for the help page."""
    cli = typer.Typer(
        name="veltrix",
        cls=Commands,
        help="Event registration: fair, never oversold, and everyone is notified.",
        epilog=table(),
        no_args_is_help=True,
        pretty_exceptions_enable=False,
        rich_markup_mode=None,  # importing rich for help takes 0.15 s
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    cli.callback()(root)
    for name, location in COMMAND_LOCATIONS.items():
        if name not in wanted:
            cli.command(name, short_help=location.summary)(_placeholder)
            continue
        command = getattr(import_module(f"veltrix.cli.{location.module}"), location.name)
        if isinstance(command, typer.Typer):
            cli.add_typer(command, name=name)
        else:
            cli.command(name, short_help=location.summary)(command)
    cli.command("version")(version)
    return cli


def _placeholder() -> None:
    raise AssertionError("a command was invoked without having been imported")


app: typer.Typer


def __getattr__(name: str) -> Any:
    """Build the module attribute `app` on first access."""
    if name != "app":
        raise AttributeError(name)
    globals()["app"] = with_commands(COMMAND_LOCATIONS)
    return globals()["app"]


def _print_version(wanted: bool) -> None:
    if wanted:
        version()
        raise typer.Exit


def root(
    _version: Annotated[
        bool, typer.Option("--version", help="Print the version.", callback=_print_version, is_eager=True)
    ] = False,
) -> None:
    """Event registration: fair, never oversold, and everyone is notified."""


def version(as_json: Json = False) -> None:
    """Print the version, and the commit that it was made of."""
    import platform

    from veltrix import __version__
    from veltrix.cli.commit import commit
    from veltrix.cli.common.output import print_json, print_text

    if as_json:
        about = {"version": __version__, "commit": commit(), "python": platform.python_version()}
        print_json(about | {"platform": sys.platform})
    else:
        print_text(version_string())


def run() -> int:
    """Run the command line; every error becomes a message and an exit code."""
    from veltrix.cli.common import failures

    # A command explains its errors itself. Services replace this handler when they configure their log.
    logging.getLogger().addHandler(logging.NullHandler())
    command_name = next((word for word in sys.argv[1:] if not word.startswith("-")), "")
    is_completion = "_VELTRIX_COMPLETE" in os.environ
    try:
        with_commands(COMMAND_LOCATIONS if is_completion else {command_name})(prog_name="veltrix")
    except SystemExit as exit_:
        if isinstance(exit_.code, int):
            return exit_.code
        return ExitCode.OK if exit_.code is None else ExitCode.USAGE
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except BrokenPipeError:
        # The reader closed the pipe, such as `head`. Keep Python from reporting it at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return ExitCode.OK
    except Exception as error:
        failure = failures.explain(error)
        if failure is None:
            failures.print_crash(error, sys.argv[1:])
            return ExitCode.CRASHED
        failures.print_failure(failure)
        return failure.code
    return ExitCode.OK
