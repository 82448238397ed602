"""Checks command lines in the manual against the real commands."""

from __future__ import annotations

from itertools import pairwise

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


def missing_parameters(command: str) -> list[str]:
    """Return the required options and arguments that a command line lacks. A group of commands needs none."""
    current, words = ROOT_COMMAND, command.split()
    while words and words[0] in getattr(current, "commands", {}):
        current = current.commands[words.pop(0)]
    if "--help" in words:
        return []
    options = [parameter for parameter in current.params if parameter.param_type_name == "option"]
    takes_value = {name for option in options if not option.is_flag for name in option.opts}
    given_options = {word.partition("=")[0] for word in words}
    argument_count = sum(
        not word.startswith("-") and previous not in takes_value for previous, word in pairwise(["", *words])
    )
    arguments = [parameter for parameter in current.params if parameter.param_type_name == "argument"]
    return [
        *(option.opts[0] for option in options if option.required and given_options.isdisjoint(option.opts)),
        *(argument.name.upper() for argument in arguments[argument_count:] if argument.required),
    ]
