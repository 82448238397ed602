"""Runs the examples of docs/api/templates.md against a real platform."""

from __future__ import annotations

import json
import re

from tests.support.docs import pages
from tests.support.docs.examples import run_page_examples
from tests.support.e2e.running import ServerProcess, until

PAGE = pages.DOCS / "api/templates.md"


async def test_template_examples_work_and_the_test_mail_uses_the_custom_subject(
    shared_platform: ServerProcess, tmp_path
):
    await run_page_examples(PAGE, shared_platform, tmp_path)
    preview = json.loads((tmp_path / "preview.json").read_text(encoding="utf-8"))
    assert preview["subject"] == "Tomorrow: Sample event"
    await until(lambda: shared_platform.mails("me@example.org"), "the test mail")
    [mail] = shared_platform.mails("me@example.org")
    text = mail.read_text(encoding="utf-8")
    assert re.search(r"^To: .*me@example\.org", text, re.MULTILINE)
    assert "Subject: Tomorrow: Sample event" in text
