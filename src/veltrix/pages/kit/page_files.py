"""Renders the Jinja templates and serves the static assets of a package that has HTML pages.

Every such package also gets the templates, stylesheet and scripts of the shared UI kit (`veltrix.pages.kit`).
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable
from pathlib import PurePath
from types import CodeType
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from jinja2 import BytecodeCache, ChoiceLoader, Environment, PackageLoader, StrictUndefined
from jinja2.bccache import Bucket

from veltrix.formats.formatting.locales import browser_locale
from veltrix.formats.texts import direction, texts
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.shared_content import BROTLI_QUICK, BROTLI_SMALLEST, SharedContent
from veltrix.pages.kit.markup import ICONS, attributes, initials

_SCRIPT_COMMENTS_AND_INDENTS: Final = re.compile(rb"^\s*//.*\n|^\s+|(?<=[;{,]) // .*", re.MULTILINE)
_EXPORTS: Final = re.compile(rb"^export ", re.MULTILINE)
_STYLE_COMMENTS_AND_INDENTS: Final = re.compile(rb"/\*.*?\*/\s*|;\s*(?=})|(?<=[{};])\s+", re.DOTALL)
_KIT: Final = "veltrix.pages.kit"
_KIT_SCRIPT: Final = files(_KIT) / "assets" / "kit.js"
_MEDIA_TYPES: Final = {
    ".css": b"text/css; charset=utf-8",
    ".js": b"text/javascript; charset=utf-8",
    ".svg": b"image/svg+xml",
    ".wasm": b"application/wasm",
}


class _MemoryBytecodeCache(BytecodeCache):
    """Caches compiled templates for the whole process, because compiling takes longer than rendering."""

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
        auto_reload=False,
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
        if PurePath(file.name).suffix in _MEDIA_TYPES
    }


def _minify_script(file: Traversable) -> bytes:
    return _SCRIPT_COMMENTS_AND_INDENTS.sub(b"", file.read_bytes())


class ScriptPart(NamedTuple):
    """Files of a bundle that run only on pages that have `selector`, in a scope of their own."""

    selector: str
    names: Sequence[str]


Bundle = Sequence[str | ScriptPart]


def _bundled_names(bundle: Bundle) -> Iterator[str]:
    for part in bundle:
        yield from [part] if isinstance(part, str) else part.names


def _bundle(bundle: Bundle, sources: Mapping[str, Traversable]) -> bytes:
    """Concatenate a bundle's scripts, and strip the `export` keywords, which exist only for the linter."""
    scripts = []
    for part in bundle:
        if isinstance(part, str):
            scripts.append(_minify_script(sources[part]))
        else:
            nested_script = _bundle(part.names, sources)
            scripts.append(b"if (document.querySelector(%a)) {\n%b}\n" % (part.selector, nested_script))
    return _EXPORTS.sub(b"", b"".join(scripts))


@cache
def _kit_assets(package: str) -> Mapping[str, bytes]:
    """Return the kit's assets for a package.

    A stylesheet like `50-money.console.css` is included only for the package that it names.
    """
    included_suffixes = ([".css"], [PurePath(package).suffix, ".css"])
    styles = {
        file.name: file
        for file in (files(_KIT) / "styles").iterdir()
        if PurePath(file.name).suffixes in included_suffixes
    }
    stylesheet = b"".join(styles[name].read_bytes() for name in sorted(styles))
    return {
        "kit.css": _STYLE_COMMENTS_AND_INDENTS.sub(b"", stylesheet),
        "kit.js": _minify_script(_KIT_SCRIPT),
        "seat_map.js": _minify_script(files(_KIT) / "assets" / "seat_map.js"),
        "icon.svg": (files(_KIT) / "assets" / "icon.svg").read_bytes(),
    }


@cache
def _shared_asset(name: str, content: bytes) -> SharedContent:
    headers = [(b"x-content-type-options", b"nosniff"), (b"vary", b"Accept-Encoding")]
    suffix = PurePath(name).suffix
    # The best compression of a megabyte of WebAssembly would hold up all requests for seconds.
    quality = BROTLI_QUICK if suffix == ".wasm" else BROTLI_SMALLEST
    return SharedContent(content, _MEDIA_TYPES[suffix], headers, quality)


class PageFiles:
    """The `templates` and `assets` folders of a package's subpackages. Files are found by name alone, so a
    name must be unique in the package and the kit.

    Assets are served below `path`; templates get their URLs from the function `asset`. `bundles` are scripts
    that share one scope and are concatenated, so that browsers need one request for them.
    """

    def __init__(self, package: str, path: str, bundles: Mapping[str, Bundle] | None = None) -> None:
        sources = _asset_files(package)
        bundles = bundles or {}
        bundled = {name for bundle in bundles.values() for name in _bundled_names(bundle)}
        self._assets = {
            **{name: file.read_bytes() for name, file in sources.items() if name not in bundled},
            **{name: _bundle(bundle, {**sources, "kit.js": _KIT_SCRIPT}) for name, bundle in bundles.items()},
            **_kit_assets(package),
        }
        self._content_hashes = {
            name: hashlib.sha256(content).hexdigest()[:12] for name, content in self._assets.items()
        }
        self._current_queries = {name: f"v={tag}".encode() for name, tag in self._content_hashes.items()}
        self.environment = template_environment(*_subpackages_with(package, "templates"), _KIT)
        self.environment.filters["initials"] = initials
        self.environment.globals.update(
            asset=lambda name: f"{path}/{name}?v={self._content_hashes[name]}",
            attributes=attributes,
            browser_locale=browser_locale,
            direction=direction,
            icons=ICONS,
            inline_icon="data:image/svg+xml," + quote(self._assets["icon.svg"].strip(), safe="/:="),
        )

    def render(self, template: str, language: str, values: Mapping[str, Any]) -> bytes:
        """Render a template with `values`, `lang` and the macro module `kit`.

        The macros get the same context.
        """
        context = {"lang": language, "kit_texts": texts(language, "kit"), **values}
        kit = self.environment.get_template("kit.html").make_module(context)
        return self.environment.get_template(template).render(context, kit=kit).encode()

    def file(self, name: str) -> HttpResponse:
        """The response for a static file that has a fixed URL of its own."""
        return HttpResponse(200, self._assets[name], [], _MEDIA_TYPES[PurePath(name).suffix], private=False)

    def asset(self, request: HttpRequest) -> HttpResponse:
        """The response for the asset named in the path. Its URL has a content hash, so browsers may cache it
        forever."""
        name = request.params["name"]
        if name not in self._assets:
            raise Problem("not_found")
        is_current = request.scope["query_string"] == self._current_queries[name]
        cache_control = b"public, max-age=31536000, immutable" if is_current else b"no-cache"
        return _shared_asset(name, self._assets[name]).respond(request, cache_control)
