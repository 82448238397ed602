"""Reads forms that have files (multipart/form-data)."""

from __future__ import annotations

import io
from typing import Final, NamedTuple

from multipart import MultipartError, MultipartParser, parse_options_header

from veltrix.domain import limits
from veltrix.foundation.web.problems import invalid_body
from veltrix.foundation.web.requests import HttpRequest, media_type, require_media_type

_MULTIPART: Final = "multipart/form-data"


class FormFile(NamedTuple):
    name: str
    content: bytes


def is_multipart(request: HttpRequest) -> bool:
    return media_type(request.headers.get(b"content-type")) == _MULTIPART


async def read_multipart(request: HttpRequest, max_bytes: int) -> tuple[dict[str, str], dict[str, FormFile]]:
    """Return the form's text fields and files, each by field name. Raises `Problem`."""
    content_type = request.headers.get(b"content-type", b"")
    require_media_type(content_type, (_MULTIPART,))
    _, options = parse_options_header(content_type.decode("latin-1"))
    body = io.BytesIO(await request.file(max_bytes))
    texts, files = {}, {}
    try:
        for part in MultipartParser(
            body,
            options.get("boundary", ""),
            part_limit=limits.UPLOAD_FIELDS_MAX,
            spool_limit=max_bytes,  # no part goes to a temporary file
            memory_limit=max_bytes,
        ):
            if part.filename is None:
                texts[part.name] = part.raw.decode("utf-8", "replace")
            else:
                files[part.name] = FormFile(part.filename, part.raw)
    except MultipartError:
        raise invalid_body() from None
    return texts, files
