"""Runs the same API scenarios (stories) on two versions of Veltrix, and reports differences in behaviour."""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tests.support.docs.examples import install_curl_replacement
from tests.support.paths import ROOT
from tests.support.released.stored import Difference, RequestKey, differences

Observations = dict[str, Any]
_WORDING = re.compile(r"(.*\.)?(detail|message|meaning|problem)")
"""Fields with sentences for people, which may be reworded."""


def play(
    earlier: Path, later: Path, work: Path, only: str = ".*", seeds: Sequence[int] = ()
) -> tuple[Observations, Observations]:
    """Return what the stories whose names match `only` observe in two checkouts."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("VELTRIX_")}
    # Some stories run the API manual's examples, which call curl.
    environment |= {} if shutil.which("curl") else install_curl_replacement(work)
    # Veltrix listens on one socket, and mocks of Stripe and of a webhook receiver on the other.
    # Stored data has the addresses of both sockets, so the versions share them.
    with (
        socket.create_server(("127.0.0.1", 0)) as veltrix_socket,
        socket.create_server(("127.0.0.1", 0)) as mock_socket,
    ):

        def observe(checkout: Path, output: Path) -> Observations:
            sockets = [veltrix_socket.fileno(), mock_socket.fileno()]
            source = checkout / "src"
            task = {"source": source, "output": output, "earlier_output": work / "earlier"}
            task |= {"manual": earlier / "docs/api", "only": only, "seeds": list(seeds), "sockets": sockets}
            subprocess.run(
                [sys.executable, "-m", f"{__package__}.player", json.dumps(task, default=str)],
                env=environment | {"PYTHONPATH": f"{source}{os.pathsep}{ROOT}", "PYTHONHASHSEED": "0"},
                pass_fds=sockets,
                check=True,
            )
            return json.loads((output / "transcript.json").read_text("utf-8"))

        return observe(earlier, work / "earlier"), observe(later, work / "later")


def changes(earlier: Observations, later: Observations) -> list[Difference]:
    """Return all differences except new fields and rewording. If a status differs, report only the status."""
    result = []
    for label, before in earlier.items():
        # `differences` compares responses by (user, path), so the label is wrapped in such a key.
        step = list(differences({RequestKey("", label): before}, {RequestKey("", label): later.get(label)}))
        statuses = [difference for difference in step if difference.field == "status"]
        result += statuses or [difference for difference in step if not _is_reworded(difference, before)]
    return result


def _is_reworded(difference: Difference, observation: dict[str, Any]) -> bool:
    is_problem_title = difference.field == "body.title" and observation["status"] >= 400
    are_texts = all(isinstance(text, str) and " " in text for text in (difference.before, difference.today))
    return are_texts and (is_problem_title or _WORDING.fullmatch(difference.field) is not None)
