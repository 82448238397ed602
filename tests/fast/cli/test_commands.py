"""General CLI behaviour: help, exit codes, JSON output, and errors without tracebacks."""

import json

import pytest
from typer.main import get_command
from typer.testing import CliRunner

from veltrix.cli.app import app
from veltrix.cli.common.exit_codes import MEANINGS
from veltrix.config import load

pytestmark = pytest.mark.extended

COMMANDS = [
    "serve",
    "demo",
    "load",
    "audit",
    "key",
    "key create",
    "key list",
    "key revoke",
    "endpoint",
    *(f"endpoint {name}" for name in ("create", "list", "show", "change", "delete")),
    *(f"endpoint {name}" for name in ("rotate", "ping", "enable")),
    "notice",
    *(f"notice {name}" for name in ("list", "show", "replay", "release")),
    "config",
    "config show",
    "config check",
    "config reference",
    "cluster",
    *(f"cluster {name}" for name in ("up", "down", "status", "kill", "pause", "resume", "restart")),
    *(f"cluster {name}" for name in ("cut", "delay", "heal")),
    "bounce",
    "suppression",
    *(f"suppression {name}" for name in ("add", "list", "remove")),
    "person",
    *(f"person {name}" for name in ("export", "erase")),
    "version",
]


def test_help_lists_commands_and_exit_codes(run_in_process):
    result = run_in_process("--help")
    assert result.returncode == 0
    for command in COMMANDS:
        assert f"\n  {command.split()[0]} " in result.stdout
    for code, meaning in MEANINGS.items():
        assert f"{code:>5}  {meaning}" in result.stdout
    assert run_in_process("-h").stdout == result.stdout


@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_has_help_text(command):
    result = CliRunner().invoke(app, [*command.split(), "--help"], prog_name="veltrix")
    assert result.exit_code == 0, result.output
    assert len(result.stdout.splitlines()[2].strip()) > 10


def option_variables(command):
    """Return the environment variables that the options of a command and its subcommands read."""
    own = [variable for option in command.params for variable in [option.envvar] if variable]
    return {
        *own,
        *(name for child in getattr(command, "commands", {}).values() for name in option_variables(child)),
    }


def test_option_variables_are_not_rejected_as_unknown_settings():
    known = option_variables(get_command(app))
    assert "VELTRIX_CLUSTER_DIRECTORY" in known
    named = {*known, "VELTRIX_ENGINES", "VELTRIX_ENGINES_SYSTEM", "VELTRIX_REQUIRE_ENGINES"}
    load(environ={"HOME": "/home/someone"} | dict.fromkeys(named, "x"))


@pytest.mark.parametrize(
    "arguments",
    [
        [],
        ["nonsense"],
        ["serve", "--prot", "1"],
        ["serve", "extra"],
        ["key", "create"],
        ["key", "create", "--organizer", "acme", "--scope", "everything"],
        ["key", "create", "--organizer", "Acme Inc."],
        ["key", "create", "--organizer", "acme", "--label", "two\nlines"],
        ["key", "revoke"],
        ["load"],
        ["load", "http://127.0.0.1:1", "--over", "5"],
        ["load", "--browsers", "--payment", "cash"],
        ["load", "--browsers", "--mix", "cancels=0.1"],
        ["load", "--browsers", "--proxy", "http://127.0.0.1:1"],
        ["load", "http://127.0.0.1:1", "--browsers", "--proxy", "127.0.0.1:1"],
        ["load", "http://127.0.0.1:1", "--browsers", "--proxy", "http://127.0.0.1:1/path"],
        ["load", "--browsers", "--over", "5", "--rate", "10"],
        ["load", "http://127.0.0.1:1", "--registrants", "0"],
        ["load", "http://127.0.0.1:1", "--mix", "nonsense=1"],
        ["load", "http://127.0.0.1:1", "--mix", "cancels=much"],
        ["load", "http://127.0.0.1:1", "--mix", "cancels=2"],
        ["load", "http://127.0.0.1:1", "--mix", "cancels=0.1", "--singles-only"],
        ["load", "http://127.0.0.1:1", "--rate", "-1"],
        ["load", "http://127.0.0.1:1", "--api-key-file", "/nowhere"],
        ["serve", "--port", "http"],
        ["serve", "--config", "/nowhere.toml"],
        ["serve", "--host", ""],
        ["audit"],
        ["audit", "--data", "/nowhere"],
    ],
    ids=" ".join,
)
def test_usage_error_exits_with_2_without_traceback(run_in_process, arguments):
    result = run_in_process(*arguments)
    assert result.returncode == 2, result.stderr
    assert "Traceback" not in result.stderr
    assert result.stderr.strip() or not arguments


def test_config_show_prints_values_and_origins_and_masks_secrets(run_in_process, tmp_path):
    file = tmp_path / "veltrix.toml"
    file.write_text("[http]\nport = 9000\n[smtp]\nusername = 'me'\n", encoding="utf-8")
    variables = {"VELTRIX_SMTP_PASSWORD": "hunter2", "VELTRIX_CONFIG": str(file)}
    table = run_in_process("config", "show", **variables)
    assert table.returncode == 0
    assert f"File: {file}\n" in table.stdout
    (line,) = [line for line in table.stdout.splitlines() if line.startswith("http.port")]
    assert line.split() == ["http.port", "9000", f"{file}:2"]
    document = json.loads(run_in_process("config", "show", "--json", **variables).stdout)
    settings = {setting["key"]: setting for setting in document["settings"]}
    assert settings["smtp.password"] == {
        "key": "smtp.password",
        "value": "********",
        "source": "environment",
        "where": "VELTRIX_SMTP_PASSWORD",
    }
    assert settings["http.port"] == {
        "key": "http.port",
        "value": 9000,
        "source": "file",
        "where": f"{file}:2",
    }
    assert settings["http.wait_default"]["value"] == "10 s"
    assert settings["http.public_url"]["value"] is None
    assert "hunter2" not in table.stdout + json.dumps(document)


def test_config_check_passes_or_lists_every_problem(run_in_process):
    good = run_in_process("config", "check", VELTRIX_SMTP_HOST="mail.example.org")
    assert good.returncode == 0
    assert "Note: smtp.host is set, but notification.channel is spool" in good.stderr
    wrong = {"VELTRIX_HTTP_PORT": "x", "VELTRIX_HTTP_PROT": "1"}
    bad = run_in_process("config", "check", **wrong)
    assert bad.returncode == 1
    assert "2 problems" in bad.stderr
    assert "did you mean VELTRIX_HTTP_PORT?" in bad.stderr
    as_json = run_in_process("config", "check", "--json", **wrong)
    assert as_json.returncode == 1
    problems = json.loads(as_json.stdout)["problems"]
    assert [problem["key"] for problem in problems] == ["http.port", "VELTRIX_HTTP_PROT"]
    assert set(problems[0]) == {"key", "value", "where", "message", "remedy"}
    assert json.loads(run_in_process("config", "check", "--json").stdout)["ok"] is True


def test_a_wrong_configuration_stops_every_command(run_in_process):
    for command in (["serve"], ["audit"], ["key", "list"], ["config", "show"]):
        result = run_in_process(*command, VELTRIX_HTTP_PORT="x")
        assert result.returncode == 2
        assert 'VELTRIX_HTTP_PORT: http.port = "x" is not a whole number' in result.stderr


def test_production_check_prints_findings_with_reason_and_remedy(run_in_process):
    result = run_in_process("config", "check", "--production", "--json")
    assert result.returncode == 1
    report = json.loads(result.stdout)
    assert report["ok"] is False
    findings = {finding["code"]: finding for finding in report["findings"]}
    assert findings["public_url"]["level"] == "danger"
    assert findings["single_machine"]["level"] == "advice"
    assert all(findings[code][part] for code in findings for part in ("what", "value", "why", "remedy"))
    table = run_in_process("config", "check", "--production").stdout
    assert all(finding["remedy"] in table for finding in findings.values())
    assert "not fit for production" in table


def test_production_check_reports_invalid_configuration_as_json(run_in_process):
    result = run_in_process("config", "check", "--production", "--json", VELTRIX_HTTP_PORT="x")
    assert result.returncode == 1
    assert json.loads(result.stdout)["problems"]
