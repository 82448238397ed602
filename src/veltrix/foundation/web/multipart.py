"""Reads forms that have files (multipart/form-data)."""

from __future__ import annotations

from email.parser import HeaderParser
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.foundation.web.requests import HttpRequest, media_type, require_media_type

_UPLOAD_HEADERS_MAX_BYTES: Final = 1_024  # how much of each field's headers is parsed

_MULTIPART: Final = "multipart/form-data"


class FormFile(NamedTuple):
    name: str
    content: bytes


def is_multipart(request: HttpRequest) -> bool:
    return media_type(request.headers.get(b"content-type")) == _MULTIPART


async def read_multipart(request: HttpRequest, max_bytes: int) -> tuple[dict[str, str], dict[str, FormFile]]:
    """Return the form's text fields and files, each by field name. Raises `Problem`.

    The `email` package parses only the headers of each part, because it would take seconds to parse a photo.
    """
    content_type = request.headers.get(b"content-type", b"")
    require_media_type(content_type, (_MULTIPART,))
    body = b"\r\n" + await request.file(max_bytes)
    parse = HeaderParser().parsestr
    content_type_header = parse("Content-Type: " + content_type.decode("latin-1"))
    boundary = content_type_header.get_boundary("").encode("ascii", "replace")
    texts, files = {}, {}
    pieces = body.split(b"\r\n--" + boundary, limits.UPLOAD_FIELDS_MAX)
    for part in pieces[1:-1]:  # without what precedes the first boundary and follows the last
        head, _, content = part.partition(b"\r\n\r\n")
        headers = parse(head[:_UPLOAD_HEADERS_MAX_BYTES].lstrip().decode("utf-8", "replace"))
        field = str(headers.get_param("name", "", "content-disposition"))
        if (name := headers.get_filename()) is None:
            texts[field] = content.decode("utf-8", "replace")
        else:
            files[field] = FormFile(name, content)
    return texts, files
