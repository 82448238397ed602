"""Organizers' logos, colours and links on public pages."""

from __future__ import annotations

import re
import struct
import zlib
from io import BytesIO

import pytest
from PIL import Image

from tests.support.house import a_house
from tests.support.organizers.images import image
from veltrix.adapters.isolation import Processes
from veltrix.domain import limits


def bomb(side: int) -> bytes:
    """A small PNG file that says it is `side` pixels wide and high, and is."""

    def chunk(kind: bytes, content: bytes) -> bytes:
        checked = kind + content
        return struct.pack(">I", len(content)) + checked + struct.pack(">I", zlib.crc32(checked))

    packer = zlib.compressobj(9)
    row = bytes(1 + side // 8)
    rows = b"".join(packer.compress(row) for _ in range(side)) + packer.flush()
    head = struct.pack(">IIBBBBB", side, side, 1, 0, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", head) + chunk(b"IDAT", rows) + chunk(b"IEND", b"")


async def test_images_are_encoded_anew():
    """Each format becomes a small image without metadata, at an address that changes with its content."""
    async with a_house(isolation=Processes(1)) as house:
        urls = set()
        for form, mode in (("PNG", "RGBA"), ("JPEG", "RGB"), ("WEBP", "RGB")):
            made = await house.organizer.post(
                "/v1/images", content=image(form, mode=mode), headers={"content-type": "image/png"}
            )
            assert made.status_code == 201, made.text
            told = made.json()
            assert (told["width"], told["height"]) == (limits.LOGO_MAX_WIDTH, 160)
            shown = await house.public.get(told["url"])
            assert shown.headers["content-type"] == "image/png"
            assert "immutable" in shown.headers["cache-control"]
            assert b"Ada" not in shown.content
            assert Image.open(BytesIO(shown.content)).size == (limits.LOGO_MAX_WIDTH, 160)
            urls.add(told["url"])
        assert len(urls) == 3, "teal differs a little between the formats, and with transparency"


async def test_what_is_no_image_or_too_large_is_refused():
    """A file of a few kilobytes with a billion pixels costs nothing, and neither SVG nor damage gets in."""
    huge = bomb(40_000)
    assert len(huge) < 250_000
    async with a_house(isolation=Processes(1)) as house:
        for content, fault in (
            (huge, "has more than 210 megapixels"),
            (b"<svg xmlns='http://www.w3.org/2000/svg'/>", "is a drawing or a document, such as SVG or PDF"),
            (b"%PDF-1.7", "is a drawing or a document, such as SVG or PDF"),
            (image("PNG")[:200], "is not an image that can be read"),
        ):
            answer = await house.organizer.post(
                "/v1/images", content=content, headers={"content-type": "image/png"}
            )
            assert answer.status_code == 422, answer.text
            assert answer.json()["errors"][0]["fault"] == fault


async def test_a_phones_photo_becomes_a_picture_and_the_advice_fits_the_use():
    """50 megapixels in 15 MB are accepted; a PNG file of 225 is not."""
    photo = BytesIO()
    Image.new("L", (8160, 6144), 90).save(photo, "JPEG")
    async with a_house(isolation=Processes(1)) as house:
        path, headers = "/v1/images?use=picture", {"content-type": "application/octet-stream"}
        taken = await house.organizer.post(
            path, content=photo.getvalue() + bytes(15_000_000), headers=headers
        )
        assert (taken.status_code, taken.json()["width"]) == (201, limits.PICTURE_MAX_PIXELS)
        refused = await house.organizer.post(path, content=bomb(15_000), headers=headers)
        assert re.search("1,?200 pixels are wide enough", refused.text)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("image_format", "size", "options"),
    [
        ("JPEG", (16_320, 12_240), {"progressive": True}),
        ("PNG", (16_320, 12_240), {"compress_level": 1}),
        ("WEBP", (9_248, 6_936), {"method": 0}),
        ("AVIF", (9_248, 6_936), {"speed": 10}),
    ],
)
async def test_the_largest_images_fit_into_the_limits(image_format, size, options):
    """200 and 64 megapixels, in a process with limited memory and time."""
    photo = BytesIO()
    Image.new("RGB", size, "teal").save(photo, image_format, **options)
    async with a_house(isolation=Processes(1)) as house:
        headers = {"content-type": f"image/{image_format.lower()}"}
        response = await house.organizer.post(
            "/v1/images?use=picture", content=photo.getvalue(), headers=headers
        )
        assert response.status_code == 201, response.text
