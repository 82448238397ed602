"""Checks command lines in the manual against the real commands."""

from __future__ import annotations

from typer.main import get_command

from veltrix.cli.app import app

ROOT_COMMAND = get_command(app)


def unknown(command: str) -> str:
    """The first word of a command line that the command does not know, or nothing."""
    known = ROOT_COMMAND
    for word in command.split():
        if word.startswith("--"):
            options = {name for option in known.params for name in option.opts + option.secondary_opts}
            if word.partition("=")[0].rstrip(",") not in options | {"--help"}:
                return word
        elif commands := getattr(known, "commands", None):
            if word not in commands:
                return word
            known = commands[word]
    return ""
