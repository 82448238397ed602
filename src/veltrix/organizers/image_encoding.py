"""Encodes an uploaded image anew, in a process of its own: only its pixels are left.

The output begins with a line: the format, width and height, or the code of a fault.
"""

from __future__ import annotations

from collections.abc import Callable
from io import BytesIO
from typing import BinaryIO, Final

from PIL import Image, ImageOps

from veltrix.domain import limits

READ: Final = ("PNG", "JPEG", "WEBP")
_SMALL_BYTES: Final = 100_000
_QUALITY: Final = 88
_PHOTO_QUALITY: Final = 80
_Encode = Callable[[Image.Image], tuple[str, bytes]]


def encode_logo(source: BinaryIO, output: BinaryIO, _folder: str) -> None:
    """Make a logo of an image: upright, at most as large as pages show it, without metadata."""
    _encode(source, output, (limits.LOGO_MAX_WIDTH, limits.LOGO_MAX_HEIGHT), _encoded)


def encode_picture(source: BinaryIO, output: BinaryIO, _folder: str) -> None:
    """Make the picture of an event's page, in the same way."""
    _encode(source, output, (limits.PICTURE_MAX_PIXELS, limits.PICTURE_MAX_PIXELS), _photo)


def _encode(source: BinaryIO, output: BinaryIO, most: tuple[int, int], encoded: _Encode) -> None:
    try:
        with Image.open(BytesIO(source.read()), formats=READ) as image:
            if image.width * image.height > limits.IMAGE_MAX_PIXELS:
                output.write(b"large_image\n")
                return
            made = _smaller(image, most)
    except Image.DecompressionBombError:
        output.write(b"large_image\n")
    except MemoryError:
        raise
    except Exception:  # damaged files make the decoders raise errors of every kind
        output.write(b"no_image\n")
    else:
        kind, content = encoded(made)
        output.write(f"{kind} {made.width} {made.height}\n".encode() + content)


def _smaller(image: Image.Image, most: tuple[int, int]) -> Image.Image:
    """The pixels alone, at most of this size."""
    image.draft("RGB", (2 * most[0], 2 * most[1]))
    upright = ImageOps.exif_transpose(image)
    mode = "RGBA" if upright.has_transparency_data else "RGB"
    pixels = upright.convert(mode)
    pixels.thumbnail(most, Image.Resampling.LANCZOS)
    clean = Image.new(mode, pixels.size)
    clean.paste(pixels)
    return clean


def _encoded(logo: Image.Image) -> tuple[str, bytes]:
    """As PNG, which keeps edges sharp. Photos become JPEG, and large transparent images get fewer colours.

    Mail programs show both, but not all show WebP.
    """
    content = _saved(logo, "PNG", optimize=True)
    if len(content) <= _SMALL_BYTES:
        return "png", content
    if logo.mode == "RGB":
        return "jpg", _saved(logo, "JPEG", quality=_QUALITY, optimize=True)
    return "png", _saved(logo.quantize(method=Image.Quantize.FASTOCTREE), "PNG", optimize=True)


def _photo(picture: Image.Image) -> tuple[str, bytes]:
    """As JPEG, which all messengers show. What was transparent is white."""
    if picture.mode == "RGBA":
        paper = Image.new("RGBA", picture.size, "white")
        picture = Image.alpha_composite(paper, picture).convert("RGB")
    return "jpg", _saved(picture, "JPEG", quality=_PHOTO_QUALITY, optimize=True, progressive=True)


def _saved(image: Image.Image, form: str, **options: object) -> bytes:
    written = BytesIO()
    image.save(written, form, **options)
    return written.getvalue()
