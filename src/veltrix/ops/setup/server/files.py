"""Writes the files of `veltrix setup`, and keeps those that the operator has written or edited.

The first line of each file has the checksum of the other lines, which reveals an edit.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.ops.setup.server.steps import Step

EXAMPLE_DOMAIN: Final = "tickets.example.org"
EXAMPLE_UPSTREAM: Final = "127.0.0.1:8080"
_CHECKSUMS_WITHOUT_HEADER: Final = {
    "Caddyfile": "8a61af65f7ee5589",
    "directories.conf": "024195a7535b2381",
    "veltrix.service": "f3de665e3a7956a0",
    "veltrix-backup.service": "d917f43b41e0fb43",
    "veltrix-backup.timer": "8bb8c10f0aad16d4",
}
"""The checksums of the templates from which setup wrote files without a header."""


def file_steps(path: Path, text: str, *, overwrite: bool = False) -> Iterator[Step]:
    """Yield the step that brings a file up to date with `text`, or nothing if the file is based on `text`.

    A file that the operator has edited is kept unless `overwrite` is set, and `text` is written beside it.
    """
    existing = path.read_text("utf-8", "replace") if path.exists() else None
    header = _header(text)
    if existing and header in existing:
        return
    if overwrite or existing is None or existing == text or _is_unedited(path.name, existing):
        yield Step(f"Write {path}", partial(write_file, path, header + text))
    else:
        proposal = path.with_name(f"{path.name}.veltrix")
        yield Step(
            f"Keep your {path}. Merge {proposal} into it yourself, including the first line",
            partial(write_file, proposal, header + text),
        )


def write_file(path: Path, text: str, group: str = "") -> None:
    """Write a file that is readable by its owner and `group`, or by everybody if no group is given."""
    path.parent.mkdir(parents=True, exist_ok=True)
    write_durably(path.resolve(), text.encode())
    if group:
        shutil.chown(path, group=group)
    path.chmod(0o640 if group else 0o644)


def _is_unedited(name: str, text: str) -> bool:
    body = text.partition("\n")[2]
    if text == _header(body) + body:
        return True
    # Without a matching header, the file may still be an unedited template.
    return _checksum(_template_of(text)) == _CHECKSUMS_WITHOUT_HEADER.get(name)


def _template_of(text: str) -> str:
    """Return the template of a file without a header, by removing the filled-in values."""
    # The Caddyfile repeats its domain and upstream address in its comments.
    if match := re.search(r'public_url = "https://(\S+)".* /tickets\* (\S+)', text, re.DOTALL):
        domain, upstream = match.groups()
        text = re.sub(re.escape(domain) + r'(?="| \{)', EXAMPLE_DOMAIN, text)
        return text.replace(upstream, EXAMPLE_UPSTREAM)
    # In a systemd unit, `ReadWritePaths="-/srv/data"` becomes `ReadWritePaths=`. Only the first path is
    # removed, because the operator may have added the others.
    return re.sub(r'="-[^"]+"', "=", text)


def _header(text: str) -> str:
    return f"# veltrix setup replaces this file unless you edit it. Checksum: {_checksum(text)}\n"


def _checksum(text: str) -> str:
    return sha256(text.encode()).hexdigest()[:16]
