"""Tests for reading forms that have files."""

from __future__ import annotations

import pytest

from veltrix.domain import limits
from veltrix.foundation.web.multipart import FormFile, read_multipart
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest

FORM_TYPE = b"multipart/form-data; boundary=line"
END = b"--line--\r\n"


def part(parameters: str, content: bytes = b"") -> bytes:
    return f"--line\r\nContent-Disposition: form-data; {parameters}\r\n\r\n".encode() + content + b"\r\n"


async def read(body: bytes, content_type: bytes = FORM_TYPE):
    async def receive():
        return {"type": "http.request", "body": body}

    request = HttpRequest({"method": "POST", "headers": [(b"content-type", content_type)]}, receive, {})
    return await read_multipart(request, max_bytes=len(body))


async def test_texts_and_files_are_read_by_field_name():
    """A browser sends a file field in which nothing was chosen with an empty file name."""
    photo = bytes(range(256)) * 1_000 + b"\r\n--lin"
    body = (
        part('name="name"', "Zoë\r\nO'Neil".encode())
        + part('name="photo"; filename="Zoë %22Z%22.png"', photo)
        + part('name="consent"; filename=""')
        + END
    )
    assert await read(body) == (
        {"name": "Zoë\r\nO'Neil"},
        {"photo": FormFile('Zoë "Z".png', photo), "consent": FormFile("", b"")},
    )


@pytest.mark.parametrize(
    ("body", "content_type"),
    [
        (part('name="name"', b"Ada") + part('name="photo"; filename="a.png"', b"half"), FORM_TYPE),
        (part('name="name"', b"Ada") + END, b"multipart/form-data"),
        (part('name="name"') * (limits.UPLOAD_FIELDS_MAX + 1) + END, FORM_TYPE),
    ],
    ids=["cut off", "no boundary", "too many fields"],
)
async def test_a_form_that_cannot_be_read_completely_is_refused(body, content_type):
    with pytest.raises(Problem) as refusal:
        await read(body, content_type)
    assert refusal.value.code == "invalid_body"
