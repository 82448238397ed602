"""Serves the installed manual below /docs, under the paths of its files."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from typing import Final

from veltrix.formats.manual import MANUAL
from veltrix.formats.manual.pages import all_pages
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.pages import Pages

_MEDIA_TYPES: Final = {".webp": b"image/webp", ".yaml": b"text/plain; charset=utf-8"}


class ManualPages:
    def __init__(self, pages: Pages) -> None:
        self._pages = pages

    @html_page("GET", "/docs/{part}", "manualPart", Audience.EVERYBODY)
    @html_page("GET", "/docs/{part}/{file}", "manualPage", Audience.EVERYBODY)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Serve a page of the manual, or an image or YAML file that a page links to."""
        path = "/".join(request.params.values())
        if (page := all_pages().get(path)) is not None:
            return self._pages.page(request, "manual.html", page=page)
        if path not in _attachments():
            raise Problem("not_found")
        content, media_type = _attachments()[path]
        return HttpResponse(200, content, [(b"cache-control", b"max-age=3600")], media_type, private=False)


@cache
def _attachments() -> Mapping[str, tuple[bytes, bytes]]:
    """Content and media type by path. A request's path never reaches the file system."""
    return {
        file.relative_to(MANUAL).as_posix(): (file.read_bytes(), media_type)
        for suffix, media_type in _MEDIA_TYPES.items()
        for file in MANUAL.rglob(f"*{suffix}")
    }
