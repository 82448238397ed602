"""Checks command lines in the manual against the real commands."""

from __future__ import annotations

from typer.main import get_command

from veltrix.cli.app import app

ROOT_COMMAND = get_command(app)


def first_unknown_word(command: str) -> str:
    """Return the first unknown subcommand or option in a command line, or an empty string."""
    current = ROOT_COMMAND
    for word in command.split():
        if word.startswith("--"):
            options = {name for option in current.params for name in option.opts + option.secondary_opts}
            if word.partition("=")[0].rstrip(",") not in options | {"--help"}:
                return word
        elif commands := getattr(current, "commands", None):
            if word not in commands:
                return word
            current = commands[word]
    return ""
