"""The help pages group the commands, and their examples can be typed."""

from typer.main import get_command

from tests.support.docs.commands import unknown
from veltrix.cli.app import app
from veltrix.cli.help import EXAMPLES, GROUPS


def paths(command, before=""):
    """Every command below this one, as it is typed."""
    for name, below in getattr(command, "commands", {}).items():
        yield f"{before}{name}"
        yield from paths(below, f"{before}{name} ")


def test_each_command_is_in_one_group():
    """Whoever adds a command says what it is for."""
    grouped = [name for names in GROUPS.values() for name in names]
    assert sorted(grouped) == sorted(get_command(app).commands)


def test_examples_can_be_typed(here):
    """Their commands and options exist, and the help page shows them."""
    assert EXAMPLES.keys() <= set(paths(get_command(app)))
    assert [each for each in EXAMPLES.values() if unknown(each.removeprefix("veltrix "))] == []
    assert EXAMPLES["key create"] in here("key", "create", "--help").stdout


def test_lists_of_commands_say_whole_sentences():
    """On a terminal of 80 columns."""
    groups = {name: group for name, group in get_command(app).commands.items() if hasattr(group, "commands")}
    cut = {
        f"{name} {each.name}"
        for name, group in groups.items()
        for each in group.commands.values()
        if each.get_short_help_str(72 - max(map(len, group.commands))).endswith("...")
    }
    assert cut == set()
