"""Tests managing custom mail templates with `veltrix template` on a running platform."""

from __future__ import annotations

import json
from pathlib import Path

from tests.support.e2e.running import ServerProcess, until


async def test_template_can_be_saved_previewed_sent_and_removed(
    shared_platform: ServerProcess, tmp_path: Path
) -> None:
    connection = ("--url", shared_platform.url, "--key", await shared_platform.key())
    text = tmp_path / "reminder.txt"
    text.write_text("Dear {{ name }}, see you on {{ date }}.\n{{ seats }}\n{{ link }}\n", encoding="utf-8")
    arguments = ("reminder", "en", "--subject", "Soon: {{ title }}", "--text", str(text))
    code, out = await shared_platform.run("template", "save", *arguments, *connection, "--json")
    assert (code, json.loads(out)["version"]) == (0, 1)
    code, out = await shared_platform.run("template", "list", *connection)
    assert code == 0
    assert "Soon: {{ title }}" in out
    code, out = await shared_platform.run("template", "preview", "reminder", "en", *connection)
    assert (code, out.splitlines()[0]) == (0, "Subject: Soon: Sample event")
    code, out = await shared_platform.run(
        "template", "test", "reminder", "en", "--to", "tried@example.org", *connection
    )
    assert code == 0, out
    await until(lambda: shared_platform.mails("tried@example.org"), "the test mail")
    code, out = await shared_platform.run("template", "remove", "reminder", "en", *connection, "--json")
    assert (code, json.loads(out)["removed"]) == (0, True)


async def test_template_command_errors_are_explained_without_a_traceback(
    shared_platform: ServerProcess, tmp_path: Path
) -> None:
    key = await shared_platform.key()
    connection = ("--url", shared_platform.url, "--key", key)
    text = tmp_path / "bad.txt"
    text.write_text("{% for i in range(1000000000) %}x{% endfor %}", encoding="utf-8")
    code, out = await shared_platform.run(
        "template", "save", "reminder", "en", "--subject", "x", "--text", str(text), *connection
    )
    assert code == 1
    assert "Error: text: line 1: repeats something 1000000000 times\n" in out
    assert "repeat at most 1000 times" in out
    code, out = await shared_platform.run("template", "show", "reminder", "en", *connection)
    assert code == 1
    assert "No such template" in out
    code, out = await shared_platform.run("template", "list", "--url", shared_platform.url)
    assert code == 3
    assert "VELTRIX_KEY" in out
    code, out = await shared_platform.run("template", "list", "--url", "http://127.0.0.1:1", "--key", key)
    assert code == 3
    assert "cannot reach" in out
    assert "Traceback" not in out
