"""Re-encodes an uploaded image so that only its pixels remain.

Uploads are untrusted, so `images.py` runs these functions in an isolated process.

On success, the output is a line with format, width and height, followed by the image. On failure, it is a
line with an error code, plus the limit in megapixels if the image was too large.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from io import BytesIO
from typing import BinaryIO, Final

from PIL import Image

from veltrix.domain import limits
from veltrix.features.organizers.image_decoding import TooManyPixels, decode_image

_VECTOR_SIGNATURE: Final = re.compile(
    rb"%PDF|%!PS|\xc5\xd0\xd3\xc6|(?:\xef\xbb\xbf)?\s*<(?:.{0,2000}<)?svg", re.DOTALL
)
"""How PDF, Illustrator, EPS and SVG files begin."""
_PNG_MAX_BYTES: Final = 100_000
_LOGO_QUALITY: Final = 88
_PHOTO_QUALITY: Final = 80
_Encode = Callable[[Image.Image], tuple[str, bytes]]


def encode_logo(source: BinaryIO, output: BinaryIO, _folder: str) -> None:
    """Encode an image as a logo: upright, no larger than pages show it, without metadata."""
    _encode(source, output, (limits.LOGO_MAX_WIDTH, limits.LOGO_MAX_HEIGHT), _logo_bytes)


def encode_picture(source: BinaryIO, output: BinaryIO, _folder: str) -> None:
    """Encode an image as the picture of an event's page: upright, limited in size, without metadata."""
    _encode(source, output, (limits.PICTURE_MAX_PIXELS, limits.PICTURE_MAX_PIXELS), _photo_bytes)


def _encode(source: BinaryIO, output: BinaryIO, max_size: tuple[int, int], encoder: _Encode) -> None:
    upload = source.read()
    try:
        scaled = decode_image(upload, max_size)
    except TooManyPixels as error:
        output.write(b"%b %d\n" % (b"large_image", error.max_pixels // 1_000_000))
    except MemoryError:
        raise
    except Exception:  # damaged files make the decoders raise errors of every kind
        output.write(b"vector_image\n" if _VECTOR_SIGNATURE.match(upload) else b"no_image\n")
    else:
        kind, content = encoder(scaled)
        output.write(f"{kind} {scaled.width} {scaled.height}\n".encode() + content)


def _logo_bytes(logo: Image.Image) -> tuple[str, bytes]:
    """Encode as PNG, which keeps edges sharp. If that is too large, use JPEG, or fewer colours for a
    transparent image.

    All mail programs show these formats, unlike WebP.
    """
    content = _to_bytes(logo, "PNG", optimize=True)
    if len(content) <= _PNG_MAX_BYTES:
        return "png", content
    if logo.mode == "RGB":
        return "jpg", _to_bytes(logo, "JPEG", quality=_LOGO_QUALITY, optimize=True)
    return "png", _to_bytes(logo.quantize(method=Image.Quantize.FASTOCTREE), "PNG", optimize=True)


def _photo_bytes(picture: Image.Image) -> tuple[str, bytes]:
    """Encode as JPEG, which all messengers show. Transparent areas become white."""
    if picture.mode == "RGBA":
        background = Image.new("RGBA", picture.size, "white")
        picture = Image.alpha_composite(background, picture).convert("RGB")
    return "jpg", _to_bytes(picture, "JPEG", quality=_PHOTO_QUALITY, optimize=True, progressive=True)


def _to_bytes(image: Image.Image, image_format: str, **options: object) -> bytes:
    buffer = BytesIO()
    image.save(buffer, image_format, **options)
    return buffer.getvalue()
