"""Uploads of logos and event pictures: re-encoding, size limits and invalid files."""

from __future__ import annotations

import re
import struct
import zlib
from io import BytesIO

import pytest
from PIL import Image

from tests.support.organizers.images import image
from tests.support.platform import running_platform
from veltrix.adapters.isolation import Processes
from veltrix.domain import limits


def decompression_bomb(side: int) -> bytes:
    """Return a small, valid PNG file that is `side` pixels wide and high."""

    def chunk(kind: bytes, content: bytes) -> bytes:
        checked = kind + content
        return struct.pack(">I", len(content)) + checked + struct.pack(">I", zlib.crc32(checked))

    packer = zlib.compressobj(9)
    row = bytes(1 + side // 8)  # a filter byte, then eight black pixels per byte
    rows = b"".join(packer.compress(row) for _ in range(side)) + packer.flush()
    # Width, height and one bit per pixel. The zeros mean greyscale and the default encoding.
    head = struct.pack(">IIBBBBB", side, side, 1, 0, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", head) + chunk(b"IDAT", rows) + chunk(b"IEND", b"")


async def test_uploads_become_small_pngs_without_metadata_at_content_based_urls():
    """`image()` is a teal picture of 1200 x 300 pixels, with the author "Ada Lovelace" in its metadata.

    As a logo, it is scaled down to 640 x 160.
    """
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        urls = set()
        for image_format, mode in (("PNG", "RGBA"), ("JPEG", "RGB"), ("WEBP", "RGB")):
            response = await platform.organizer.post(
                "/v1/images", content=image(image_format, mode=mode), headers={"content-type": "image/png"}
            )
            assert response.status_code == 201, response.text
            uploaded = response.json()
            assert (uploaded["width"], uploaded["height"]) == (limits.LOGO_MAX_WIDTH, 160)
            download = await platform.public.get(uploaded["url"])
            assert download.headers["content-type"] == "image/png"
            assert "immutable" in download.headers["cache-control"]
            assert b"Ada" not in download.content
            assert Image.open(BytesIO(download.content)).size == (limits.LOGO_MAX_WIDTH, 160)
            urls.add(uploaded["url"])
        assert len(urls) == 3, "teal differs a little between the formats, and with transparency"


async def test_oversized_vector_and_truncated_images_are_refused():
    huge = decompression_bomb(40_000)
    assert len(huge) < 250_000
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        for content, fault in (
            (huge, "has more than 210 megapixels"),
            (b"<svg xmlns='http://www.w3.org/2000/svg'/>", "is a drawing or a document, such as SVG or PDF"),
            (b"%PDF-1.7", "is a drawing or a document, such as SVG or PDF"),
            (image("PNG")[:200], "is not an image that can be read"),
        ):
            response = await platform.organizer.post(
                "/v1/images", content=content, headers={"content-type": "image/png"}
            )
            assert response.status_code == 422, response.text
            assert response.json()["errors"][0]["fault"] == fault


async def test_50_megapixel_photo_is_accepted_and_225_megapixels_are_refused_with_advice():
    photo = BytesIO()
    Image.new("L", (8160, 6144), 90).save(photo, "JPEG")
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        path = "/v1/images?use=picture"
        headers = {"content-type": "application/octet-stream"}
        # The padding makes the file as large as a real photo.
        accepted = await platform.organizer.post(
            path, content=photo.getvalue() + bytes(15_000_000), headers=headers
        )
        assert (accepted.status_code, accepted.json()["width"]) == (201, limits.PICTURE_MAX_PIXELS)
        refused = await platform.organizer.post(path, content=decompression_bomb(15_000), headers=headers)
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
    """The images have 200 and 64 megapixels, and are processed with the real memory and time limits."""
    photo = BytesIO()
    Image.new("RGB", size, "teal").save(photo, image_format, **options)
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        headers = {"content-type": f"image/{image_format.lower()}"}
        response = await platform.organizer.post(
            "/v1/images?use=picture", content=photo.getvalue(), headers=headers
        )
        assert response.status_code == 201, response.text
