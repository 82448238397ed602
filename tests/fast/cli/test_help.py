"""The CLI help groups the commands and shows valid examples."""

from typer.main import get_command

from tests.support.docs.commands import first_unknown_word
from veltrix.cli.app import app
from veltrix.cli.help import EXAMPLES, GROUPS


def command_paths(command, prefix=""):
    """Yield the full name of every subcommand, such as "key create"."""
    for name, child in getattr(command, "commands", {}).items():
        yield f"{prefix}{name}"
        yield from command_paths(child, f"{prefix}{name} ")


def test_each_command_is_in_one_group():
    grouped = [name for names in GROUPS.values() for name in names]
    assert sorted(grouped) == sorted(get_command(app).commands)


def test_examples_use_existing_commands_and_options(run_in_process):
    assert EXAMPLES.keys() <= set(command_paths(get_command(app)))
    assert [
        example for example in EXAMPLES.values() if first_unknown_word(example.removeprefix("veltrix "))
    ] == []
    assert EXAMPLES["key create"] in run_in_process("key", "create", "--help").stdout


def test_command_summaries_are_not_truncated_at_80_columns():
    """Margins and spacing leave 72 columns for a group's longest command name and a summary."""
    groups = {name: group for name, group in get_command(app).commands.items() if hasattr(group, "commands")}
    truncated = {
        f"{name} {command.name}"
        for name, group in groups.items()
        for command in group.commands.values()
        if command.get_short_help_str(72 - max(map(len, group.commands))).endswith("...")
    }
    assert truncated == set()
