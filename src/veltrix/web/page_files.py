"""Loads the Jinja templates and serves the static assets of a package that has HTML pages."""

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
from veltrix.web.requests import HttpRequest, HttpResponse
from veltrix.web.url_repair import lenient_query

_SCRIPT_COMMENTS_AND_INDENTS: Final = re.compile(rb"^\s*//.*\n|^\s+", re.MULTILINE)


class _MemoryBytecodeCache(BytecodeCache):
    """Compiled templates, shared in the process: compiling takes longer than everything else a page needs."""

    def __init__(self) -> None:
        self._code: dict[tuple[str, str], CodeType] = {}

    def load_bytecode(self, bucket: Bucket) -> None:
        bucket.code = self._code.get((bucket.key, bucket.checksum))

    def dump_bytecode(self, bucket: Bucket) -> None:
        if bucket.code is not None:
            self._code[bucket.key, bucket.checksum] = bucket.code


_BYTECODE_CACHE = _MemoryBytecodeCache()


def template_environment(*packages: str) -> Environment:
    """An environment that finds templates by file name in the folders `templates` of these packages."""
    return Environment(
        loader=ChoiceLoader([PackageLoader(package) for package in packages]),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        bytecode_cache=_BYTECODE_CACHE,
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
    """The `templates` and `assets` folders of a package's subpackages. Files are found by name alone, so a
    name must be unique in the package.

    `types` has the media type of each asset; assets are served below `path`. Templates get an asset's URL
    from the function `asset`. `joined` defines bundles: scripts that share one scope and are concatenated, so
    that browsers need one request for them.
    """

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
        bundles = joined or {}
        self._assets = {
            name: b"".join(
                _SCRIPT_COMMENTS_AND_INDENTS.sub(b"", assets[part].read_bytes()) for part in bundles[name]
            )
            if name in bundles
            else assets[name].read_bytes()
            for name in types
        }
        self._content_hashes = {
            name: hashlib.sha256(content).hexdigest()[:12] for name, content in self._assets.items()
        }
        self.environment.globals["asset"] = lambda name: f"{path}/{name}?v={self._content_hashes[name]}"

    def file(self, name: str) -> HttpResponse:
        """The response for a static file that has a fixed URL of its own."""
        return HttpResponse(200, self._assets[name], [], self._types[name], private=False)

    def asset(self, request: HttpRequest) -> HttpResponse:
        """The response for the asset named in the path. Its URL has a content hash, so browsers may cache it
        forever."""
        name = request.params["name"]
        if name not in self._assets:
            raise Problem("not_found")
        is_current = lenient_query(request.scope).get("v") == self._content_hashes[name]
        cache_control = b"public, max-age=31536000, immutable" if is_current else b"no-cache"
        headers = [(b"cache-control", cache_control), (b"x-content-type-options", b"nosniff")]
        return HttpResponse(200, self._assets[name], headers, self._types[name], private=False)
