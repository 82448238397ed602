"""Runs the shell examples of a release's API manual, forwarding their requests to the version under test."""

from __future__ import annotations

import os
import re
import subprocess
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from select import select

from tests.support.docs import pages
from tests.support.released.behaviour.site import Site

PRELUDE = 'set -eu\ncurl() { command curl "$@" --max-time 600; }\nsleep() { exit 1; }\n'
"""Shell setup. Responses wait for all background work, so curl needs a long timeout and polling is an
error.
"""
_OTHER_HOST = re.compile(r"https?://(?!127\.)\d")
"""Examples with the address of another machine are left out, in case a version fails to refuse it."""


def examples(page: Path) -> list[str]:
    blocks = [block.text for block in pages.blocks(pages.read(page)) if block.info[:2] == ("sh", "example")]
    return [text for text in blocks if not _OTHER_HOST.search(text)]


def follow(page: Path, site: Site) -> None:
    """Run the examples of the quick start and then those of `page`, and record the shell's exit code.

    The platform (`site`) runs in simulated time, so this function accepts curl's connections for it.
    """
    listener = site.front
    api_key = site.memory.key
    script = PRELUDE + "".join([*examples(page.with_name("index.md")), *examples(page)])
    variables = {"URL": site.url, "KEY": api_key, "HOOK": site.webhook_url, "no_proxy": "*"}
    with subprocess.Popen(
        ["sh", "-c", script], cwd=site.directory, env=os.environ | variables, stdout=subprocess.PIPE
    ) as shell:
        while True:
            readable, _, _ = select([listener, shell.stdout], [], [])
            if listener in readable:
                connection, address = listener.accept()
                with connection:
                    _Relay(connection, address, site)  # the constructor handles the request
            elif not shell.stdout.read1():  # end of output: the script has finished
                break
    site.memory.transcript.add("examples", {"exit_code": shell.returncode})


class _Relay(BaseHTTPRequestHandler):
    """Forwards one HTTP request to the platform under test."""

    server: Site

    def relay(self) -> None:
        content = self.rfile.read(int(self.headers["content-length"] or 0))
        response = self.server.send(self.command, self.path, headers=self.headers.items(), content=content)
        self.send_response_only(response.status_code)
        if "location" in response.headers:
            self.send_header("location", response.headers["location"])
        self.end_headers()
        self.wfile.write(response.content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = relay  # noqa: N815 - the base class looks for these names
