"""Decodes an uploaded logo or event picture to small, upright sRGB pixels without metadata.

Organizers upload photos straight from their phones: huge, often stored sideways, and in a wider colour space
such as Display P3. Rotation and colours must be applied to the pixels, because the metadata is dropped.
Memory is limited, so only the decoder holds the full-size image; the rest works on strips or the small copy.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Callable
from contextlib import suppress
from io import BytesIO
from typing import Any, Final, NamedTuple

from PIL import ExifTags, Image, ImageCms, UnidentifiedImageError

from veltrix.domain import limits

_FORMATS: Final = ("PNG", "JPEG", "WEBP", "AVIF", "TIFF", "GIF", "BMP")
_COSTLY_FORMATS: Final = ("WEBP", "AVIF")
"""The formats that are expensive to decode, and therefore have a lower pixel limit."""
_HEIC_BRAND: Final = re.compile(rb"....ftyp(?:....){0,12}?he[iv][cxms]", re.DOTALL)
"""Matches a file whose leading `ftyp` box lists a HEIC format code ("brand"), such as `heic` or `hevx`."""
_P3_TAG: Final = re.compile(rb"colrnclx\x00\x0c|\x00\x04cICP\x0c")
"""How HEIC and AVIF (`colr` box) and PNG (`cICP` chunk) name Display P3 without a profile: by code 12."""
_P3_PRIMARIES: Final = {
    b"rXYZ": (0.5151, 0.2412, -0.0011),
    b"gXYZ": (0.2920, 0.6922, 0.0419),
    b"bXYZ": (0.1571, 0.0666, 0.7841),
}
"""The XYZ coordinates of Display P3's red, green and blue, by their tag in an ICC colour profile."""
_HEADER_BYTES: Final = 16_384
_STRIP_PIXELS: Final = 2_000_000
_TRANSPOSITIONS: Final = {
    2: Image.Transpose.FLIP_LEFT_RIGHT,
    3: Image.Transpose.ROTATE_180,
    4: Image.Transpose.FLIP_TOP_BOTTOM,
    5: Image.Transpose.TRANSPOSE,
    6: Image.Transpose.ROTATE_270,
    7: Image.Transpose.TRANSVERSE,
    8: Image.Transpose.ROTATE_90,
}
"""The operation that turns an image upright, by Exif orientation. Values above 4 swap the axes."""


class TooManyPixels(Exception):
    def __init__(self, max_pixels: int) -> None:
        super().__init__(max_pixels)
        self.max_pixels = max_pixels


class _Decoded(NamedTuple):
    """A full-size image. `rows(top, bottom)` returns a strip of it; `orientation` is the Exif value."""

    size: tuple[int, int]
    rows: Callable[[int, int], Image.Image]
    profile: bytes | None
    orientation: int


def decode_image(content: bytes, max_size: tuple[int, int]) -> Image.Image:
    """Return an RGB or RGBA image that fits `max_size`.

    Raises `TooManyPixels`. A damaged file can raise any exception.
    """
    decoded = _decode_heic(content) if _HEIC_BRAND.match(content) else _decode(content, 2 * max(max_size))
    is_sideways = decoded.orientation > 4
    small = _downscale(decoded, max_size[::-1] if is_sideways else max_size)
    if decoded.orientation in _TRANSPOSITIONS:
        small = small.transpose(_TRANSPOSITIONS[decoded.orientation])
    profile = decoded.profile or (_display_p3() if _P3_TAG.search(content, 0, _HEADER_BYTES) else None)
    pixels = _to_srgb(small, profile)
    pixels.info = {}
    return pixels


def _decode(content: bytes, draft_pixels: int) -> _Decoded:
    """Decode with Pillow. A JPEG is shrunk during decoding, to no less than `draft_pixels` on each side."""
    Image.MAX_IMAGE_PIXELS = None  # phone photos can exceed Pillow's limit; `_check_size` applies ours
    image = Image.open(BytesIO(content), formats=_FORMATS)
    _check_size(image.size, costly=image.format in _COSTLY_FORMATS)
    if image.format == "TIFF" and ExifTags.Base.DNGVersion in image.getexif():
        raise UnidentifiedImageError("Pillow reads only the thumbnail of a raw photo")
    image.draft("RGB", (draft_pixels, draft_pixels))
    image.load()  # this turns a TIFF upright, and removes its orientation
    orientation = 1
    with suppress(SyntaxError, ValueError, TypeError, struct.error):  # editors leave damaged Exif data
        orientation = int(image.getexif().get(ExifTags.Base.Orientation, 1))
    return _Decoded(
        image.size,
        lambda top, bottom: image.crop((0, top, image.width, bottom)),
        image.info.get("icc_profile"),
        orientation if orientation in _TRANSPOSITIONS else 1,
    )


def _decode_heic(content: bytes) -> _Decoded:
    """Decode HEIC with libheif, which rotates it upright. The Pillow plugin would copy all pixels."""
    import pi_heif.heif  # imported lazily: only the decoding process needs it

    pi_heif.options.DECODE_THREADS = 1  # each one reserves memory
    photo: Any = pi_heif.heif.open_heif(content, remove_stride=False)
    _check_size(photo.size, costly=False)
    pixels = memoryview(photo.data)

    def rows(top: int, bottom: int) -> Image.Image:
        strip = bytes(pixels[top * photo.stride : bottom * photo.stride])
        return Image.frombytes(
            photo.mode, (photo.size[0], bottom - top), strip, "raw", photo.mode, photo.stride
        )

    return _Decoded(photo.size, rows, photo.info.get("icc_profile"), orientation=1)


def _check_size(size: tuple[int, int], *, costly: bool) -> None:
    max_pixels = limits.IMAGE_COSTLY_MAX_PIXELS if costly else limits.IMAGE_MAX_PIXELS
    if size[0] * size[1] > max_pixels:
        raise TooManyPixels(max_pixels)


def _downscale(decoded: _Decoded, max_size: tuple[int, ...]) -> Image.Image:
    """Shrink the image strip by strip to about twice the target size, then resample it precisely.

    From 8,000 to 1,000 pixels, blocks of 4 x 4 (`factor`) are averaged first. The strip height is a multiple
    of the factor, so that no block spans two strips.
    """
    width, height = decoded.size
    scale = max(1.0, width / max_size[0], height / max_size[1])
    factor = max(1, int(scale / 2))
    strip_height = factor * max(1, _STRIP_PIXELS // (width * factor))
    reduced_size = -(-width // factor), -(-height // factor)  # rounded up
    reduced = Image.new(_to_8_bits(decoded.rows(0, 1)).mode, reduced_size)
    for top in range(0, height, strip_height):
        strip = _to_8_bits(decoded.rows(top, min(top + strip_height, height)))
        reduced.paste(strip.reduce(factor), (0, top // factor))
    size = max(1, round(width / scale)), max(1, round(height / scale))
    return reduced.resize(size, Image.Resampling.LANCZOS)


def _to_8_bits(strip: Image.Image) -> Image.Image:
    """The pixels in a mode that can be scaled, still in their own colour space."""
    if strip.mode.startswith("I"):  # scale 16 bits to 8 (65535 / 255 = 257); `convert` would clip
        return strip.convert("I").point(lambda value: value / 257).convert("L")
    if strip.mode == "F":
        return strip.point(lambda value: value * 255).convert("L")
    if strip.mode in ("CMYK", "LAB"):
        return strip
    colours = "L" if strip.mode in ("1", "L", "LA") else "RGB"
    return strip.convert(f"{colours}A" if strip.has_transparency_data else colours)


def _to_srgb(image: Image.Image, profile: bytes | None) -> Image.Image:
    """Convert to sRGB. Like browsers, ignore a profile that is damaged or for another colour space."""
    transparent = image.mode in ("LA", "RGBA")
    colours = image.convert(image.mode[:-1]) if transparent else image
    if profile:
        with suppress(ImageCms.PyCMSError):
            transform = ImageCms.buildTransform(
                BytesIO(profile),
                ImageCms.createProfile("sRGB"),
                colours.mode,
                "RGB",
                ImageCms.Intent.RELATIVE_COLORIMETRIC,
                ImageCms.Flags.BLACKPOINTCOMPENSATION,
            )
            colours = transform.apply(colours)
    colours = colours.convert("RGB")
    if transparent:
        colours.putalpha(image.getchannel("A"))
    return colours


def _display_p3() -> bytes:
    """Build an ICC profile for Display P3 by replacing the primaries of sRGB."""
    profile = bytearray(ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes())
    for tag, primary in _P3_PRIMARIES.items():
        # In the ICC tag table, an offset follows the 4-byte tag. The data there has an 8-byte header,
        # followed by three 16.16 fixed-point numbers.
        (offset,) = struct.unpack_from(">I", profile, profile.index(tag) + 4)
        struct.pack_into(">3i", profile, offset + 8, *(round(value * 65_536) for value in primary))
    return bytes(profile)
