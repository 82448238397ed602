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

from PIL import Image, ImageFilter, ImageOps, ImageStat

from veltrix.domain import limits
from veltrix.features.organizers.image_decoding import TooManyPixels, decode_image

_VECTOR_SIGNATURE: Final = re.compile(
    rb"%PDF|%!PS|\xc5\xd0\xd3\xc6|(?:\xef\xbb\xbf)?\s*<(?:.{0,2000}<)?svg", re.DOTALL
)
"""How PDF, Illustrator, EPS and SVG files begin."""
_PNG_MAX_BYTES: Final = 100_000
_PHOTO_SIZE_RATIO: Final = 3
"""A photo is at least this many times larger as PNG than as JPEG, and a drawing is not."""
_DARK_BACKGROUND: Final = "#1a1b25"
_VISIBLE_CONTRAST_SHARE: Final = 0.4
"""A logo is too light if white leaves it less than this share of its contrast on `_DARK_BACKGROUND`."""
_LOGO_MARGIN_SHARE: Final = 0.12  # of the shorter side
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
    """Encode a drawing as PNG, which keeps edges sharp, and a photo as JPEG. A large transparent image gets
    fewer colours instead.

    All mail programs show these formats, unlike WebP.
    """
    if logo.mode == "RGBA" and logo.getchannel("A").getextrema() == (255, 255):
        logo = logo.convert("RGB")
    if logo.mode == "RGBA" and _is_too_light(logo):
        logo = _on_dark_background(logo)
    content = _to_bytes(logo, "PNG", optimize=True)
    if logo.mode == "RGB":
        jpeg = _to_bytes(logo, "JPEG", quality=_LOGO_QUALITY, optimize=True)
        if len(content) > min(_PNG_MAX_BYTES, _PHOTO_SIZE_RATIO * len(jpeg)):
            return "jpg", jpeg
    if len(content) <= _PNG_MAX_BYTES:
        return "png", content
    return "png", _to_bytes(logo.quantize(method=Image.Quantize.FASTOCTREE), "PNG", optimize=True)


def _is_too_light(logo: Image.Image) -> bool:
    """Whether most of a transparent logo would vanish on white, where pages, mails and PDFs show it."""
    return _contrast(logo, "white") < _VISIBLE_CONTRAST_SHARE * _contrast(logo, _DARK_BACKGROUND)


def _contrast(logo: Image.Image, background: str) -> float:
    """Return the total strength of the logo's edges on this background."""
    grey = _flatten(ImageOps.expand(logo, 2), background).convert("L")
    edges = ImageOps.crop(grey.filter(ImageFilter.FIND_EDGES), 1)  # the filter skips the outermost pixels
    return ImageStat.Stat(edges).sum[0]


def _on_dark_background(logo: Image.Image) -> Image.Image:
    """Return the logo on a dark rectangle of the same size, with a margin."""
    with_margin = ImageOps.expand(logo, round(_LOGO_MARGIN_SHARE * min(logo.size)))
    return _flatten(ImageOps.pad(with_margin, logo.size), _DARK_BACKGROUND)


def _flatten(image: Image.Image, background: str) -> Image.Image:
    return Image.alpha_composite(Image.new("RGBA", image.size, background), image).convert("RGB")


def _photo_bytes(picture: Image.Image) -> tuple[str, bytes]:
    """Encode as JPEG, which all messengers show. Transparent areas become white, or dark behind light art."""
    if picture.mode == "RGBA":
        picture = _flatten(picture, _DARK_BACKGROUND if _is_too_light(picture) else "white")
    return "jpg", _to_bytes(picture, "JPEG", quality=_PHOTO_QUALITY, optimize=True, progressive=True)


def _to_bytes(image: Image.Image, image_format: str, **options: object) -> bytes:
    buffer = BytesIO()
    image.save(buffer, image_format, **options)
    return buffer.getvalue()
