"""The templates and static files of a package with pages."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping, Sequence
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable
from types import CodeType
from typing import Final

from jinja2 import BytecodeCache, ChoiceLoader, Environment, PackageLoader, StrictUndefined
from jinja2.bccache import Bucket

from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call
from veltrix.web.url_repair import parameters

_FOR_PEOPLE: Final = re.compile(rb"^\s*//.*\n|^\s+", re.MULTILINE)
"""Indents and comments of a script."""


class _Compiled(BytecodeCache):
    """What this process has compiled: that takes longer than all else that a page needs."""

    def __init__(self) -> None:
        self._code: dict[tuple[str, str], CodeType] = {}

    def load_bytecode(self, bucket: Bucket) -> None:
        """Look for a template with this name and content."""
        bucket.code = self._code.get((bucket.key, bucket.checksum))

    def dump_bytecode(self, bucket: Bucket) -> None:
        """Keep one."""
        if bucket.code is not None:
            self._code[bucket.key, bucket.checksum] = bucket.code


_COMPILED = _Compiled()


def template_environment(*packages: str) -> Environment:
    """An environment that finds templates by file name in the folders `templates` of these packages."""
    return Environment(
        loader=ChoiceLoader([PackageLoader(package) for package in packages]),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        bytecode_cache=_COMPILED,
    )


@cache
def _subpackages_with(package: str, folder: str) -> tuple[str, ...]:
    names = sorted(child.name for child in files(package).iterdir() if (child / folder).is_dir())
    return tuple(f"{package}.{name}" for name in names)


@cache
def _asset_files(package: str) -> Mapping[str, Traversable]:
    return {
        file.name: file
        for subpackage in _subpackages_with(package, "assets")
        for file in (files(subpackage) / "assets").iterdir()
    }


class PageFiles:
    """The folders `templates` and `assets` of a package's subpackages. Files are found by name alone, so a
    name must be unique in the package.

    `types` has the media type of each asset, which is served below `path`. Templates get an asset's URL from
    the function `asset`. An asset in `joined` is made of these scripts, which share their names, so that
    browsers need one request for them."""

    def __init__(
        self,
        package: str,
        path: str,
        types: Mapping[str, bytes],
        joined: Mapping[str, Sequence[str]] | None = None,
    ) -> None:
        self.environment = template_environment(*_subpackages_with(package, "templates"))
        assets = _asset_files(package)
        self._types = types
        parts = joined or {}
        self._assets = {
            name: b"".join(_FOR_PEOPLE.sub(b"", assets[part].read_bytes()) for part in parts[name])
            if name in parts
            else assets[name].read_bytes()
            for name in types
        }
        self._tags = {
            name: hashlib.sha256(content).hexdigest()[:12] for name, content in self._assets.items()
        }
        self.environment.globals["asset"] = lambda name: f"{path}/{name}?v={self._tags[name]}"

    def file(self, name: str) -> Answer:
        """A static file, for an address of its own."""
        return Answer(200, self._assets[name], [], self._types[name], private=False)

    def asset(self, call: Call) -> Answer:
        """A static file. Its URL changes with its content, so that browsers may keep it."""
        name = call.params["name"]
        if name not in self._assets:
            raise Problem("not_found")
        fresh = parameters(call.scope).get("v") == self._tags[name]
        lasting = b"public, max-age=31536000, immutable" if fresh else b"no-cache"
        headers = [(b"cache-control", lasting), (b"x-content-type-options", b"nosniff")]
        return Answer(200, self._assets[name], headers, self._types[name], private=False)
