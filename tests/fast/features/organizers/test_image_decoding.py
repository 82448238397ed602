"""Tests that uploaded images keep their colours and orientation, but lose their metadata, when they are
re-encoded.
"""

from __future__ import annotations

import struct
from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image, ImageCms, ImageDraw, ImageOps

from veltrix.features.organizers.image_encoding import encode_logo, encode_picture

pytestmark = pytest.mark.extended

HEIC = Path(__file__).parents[3] / "support" / "organizers" / "photo.heic"
"""A 64 by 32 pixel photo in Display P3, red on the left and white on the right, marked for clockwise
rotation.
"""
P3_RED, SRGB_RED = (219, 54, 46), (239, 23, 30)  # the same colour in both colour spaces


def image_bytes(image, image_format, **options):
    file = BytesIO()
    image.save(file, image_format, **options)
    return file.getvalue()


def reencode(content, encode=encode_picture):
    """Return the re-encoded image, which follows a status line in the encoder's output."""
    output = BytesIO()
    encode(BytesIO(content), output, "")  # the encoders do not use their third argument, a folder
    head, _, image = output.getvalue().partition(b"\n")
    assert image, head
    return Image.open(BytesIO(image))


def display_p3():
    """Return a Display P3 ICC profile, made by replacing the primaries of an sRGB profile."""
    profile = bytearray(ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes())
    primaries = (0.5151, 0.2412, -0.0011), (0.2920, 0.6922, 0.0419), (0.1571, 0.0666, 0.7841)
    for tag, primary in zip((b"rXYZ", b"gXYZ", b"bXYZ"), primaries, strict=True):
        # A tag's name is followed by the offset of its data: 8 header bytes and three fixed-point values.
        (offset,) = struct.unpack_from(">I", profile, profile.index(tag) + 4)
        struct.pack_into(">3i", profile, offset + 8, *(round(value * 65_536) for value in primary))
    return bytes(profile)


def press_profile():
    """Return a CMYK profile that maps full cyan to a grey of lightness 50."""
    # One Lab colour for each of the 16 combinations of no or full C, M, Y and K. Cyan is the highest bit.
    grid = b"".join(bytes((128 if corner & 8 else 255, 128, 128)) for corner in range(16))
    identity = struct.pack(">9i", *(65_536 * (cell % 4 == 0) for cell in range(9)))  # a 3 by 3 matrix
    curve = bytes(range(256))  # leaves a channel unchanged
    # An 8-bit ICC lookup table with 4 input channels, 3 output channels and 2 grid points per input.
    table = b"mft1" + bytes(4) + bytes((4, 3, 2, 0)) + identity + curve * 4 + grid + curve * 3
    # A printer profile of ICC version 2.1. The table starts at byte 144, after the 128-byte header and a
    # directory with the single tag "A2B0" (device colours to Lab).
    header = struct.pack(">I4xI", 144 + len(table), 0x0210_0000) + b"prtrCMYKLab " + bytes(12) + b"acsp"
    return header.ljust(128, b"\0") + struct.pack(">I4sII", 1, b"A2B0", 144, len(table)) + table


@pytest.mark.parametrize("image_format", ["JPEG", "PNG", "WEBP", "AVIF", "TIFF"])
def test_colours_are_converted_and_the_location_is_removed(image_format):
    exif = Image.Exif()
    exif[0x8825] = {1: "N", 2: (52.0, 31.0, 0.0)}  # GPS position
    photo = Image.new("RGB", (64, 32), P3_RED)
    picture = reencode(
        image_bytes(photo, image_format, icc_profile=display_p3(), exif=exif.tobytes(), quality=95)
        if image_format != "TIFF"
        else image_bytes(photo, image_format, icc_profile=display_p3())
    )
    assert picture.getpixel((9, 9)) == pytest.approx(SRGB_RED, abs=6)
    assert not {"exif", "icc_profile", "xmp"} & set(picture.info)


def test_a_heic_photo_is_upright_and_keeps_its_colours():
    """The HEIC file declares its colour space without an ICC profile."""
    picture = reencode(HEIC.read_bytes())
    assert picture.size == (32, 64)
    assert picture.getpixel((9, 9)) == pytest.approx(SRGB_RED, abs=8)
    assert not picture.getexif()


@pytest.mark.parametrize("image_format", ["JPEG", "TIFF"])
def test_cmyk_is_converted_with_its_profile(image_format):
    """Without the profile the colour would be cyan."""
    flyer = image_bytes(
        Image.new("CMYK", (32, 32), (255, 0, 0, 0)), image_format, icc_profile=press_profile()
    )
    colour = reencode(flyer).getpixel((9, 9))
    assert max(colour) - min(colour) < 6


@pytest.mark.parametrize("image_format", ["JPEG", "PNG", "WEBP", "AVIF", "TIFF"])
@pytest.mark.parametrize("orientation", range(1, 9))
def test_every_orientation_is_applied_once(image_format, orientation):
    photo = Image.new("L", (64, 32), 255)
    exif = Image.Exif()
    photo.paste(0, (0, 0, 16, 16))
    exif[0x0112] = photo.getexif()[0x0112] = orientation  # the Orientation tag
    picture = reencode(image_bytes(photo, image_format, exif=exif))
    expected = ImageOps.exif_transpose(photo)
    assert picture.size == expected.size
    for corner in ((4, 4), (-4, 4), (4, -4), (-4, -4)):
        assert picture.getpixel(corner)[0] == pytest.approx(expected.getpixel(corner), abs=20)


@pytest.mark.parametrize(
    ("mode", "colour", "image_format", "options", "expected"),
    [
        ("I;16", 128 * 257, "PNG", {}, (128, 128, 128, 255)),
        ("I;16B", 128 * 257, "TIFF", {}, (128, 128, 128, 255)),
        ("F", 0.5, "TIFF", {}, (128, 128, 128, 255)),
        ("1", 1, "TIFF", {"compression": "group4"}, (255, 255, 255, 255)),
        ("LA", (90, 128), "PNG", {}, (90, 90, 90, 128)),
        ("P", 0, "PNG", {"transparency": 0}, (0, 0, 0, 0)),
        ("P", 0, "GIF", {"transparency": 0}, (0, 0, 0, 0)),
        ("CMYK", (0, 255, 255, 0), "TIFF", {"compression": "tiff_lzw"}, (255, 0, 0, 255)),
        ("RGBA", (*P3_RED, 200), "PNG", {"icc_profile": display_p3()}, (*SRGB_RED, 200)),
        ("RGB", P3_RED, "JPEG", {"icc_profile": b"damaged", "exif": b"Exif\0\0damaged"}, (*P3_RED, 255)),
        ("L", 90, "PNG", {"icc_profile": display_p3()}, (90, 90, 90, 255)),
        ("RGB", P3_RED, "MPO", {"save_all": True, "append_images": [Image.new("L", (8, 8))]}, (*P3_RED, 255)),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_every_pixel_mode_keeps_its_colour(mode, colour, image_format, options, expected):
    """The trailing bytes imitate the video in a motion photo."""
    content = (
        image_bytes(Image.new(mode, (2_601, 901), colour), image_format, **options) + b"\0\0\0\x18ftypmp42"
    )
    logo = reencode(content, encode_logo).convert("RGBA")
    assert logo.size == (577, 200)  # scaled down to the maximum logo height
    assert logo.getpixel((0, 0)) == logo.getpixel((576, 199)) == pytest.approx(expected, abs=4)


def wordmark(text_colour, background=(0, 0, 0, 0)):
    """Return a logo with a red dot beside a name."""
    logo = Image.new("RGBA", (900, 240), background)
    draw = ImageDraw.Draw(logo)
    draw.ellipse((10, 40, 170, 200), "red")
    draw.text((200, 50), "Acme Works", text_colour, font_size=120)
    return image_bytes(logo, "PNG")


@pytest.mark.parametrize("encode", [encode_logo, encode_picture])
def test_white_lettering_gets_a_dark_background(encode):
    stored = reencode(wordmark("white"), encode).convert("RGBA")
    assert stored.getpixel((0, 0)) == pytest.approx((26, 27, 37, 255), abs=4)
    assert stored.convert("L").getextrema()[1] > 240


@pytest.mark.parametrize("text_colour", ["black", "darkorange", "grey"])
def test_other_logos_stay_transparent(text_colour):
    assert reencode(wordmark(text_colour), encode_logo).getpixel((0, 0))[3] == 0


@pytest.mark.parametrize("mode", ["RGB", "RGBA"])
def test_a_small_photo_is_stored_as_jpeg_and_a_drawing_as_png(mode):
    photo = Image.merge("RGB", [Image.effect_noise((200, 200), sigma) for sigma in (4, 5, 6)])
    assert reencode(image_bytes(photo.convert(mode), "PNG"), encode_logo).format == "JPEG"
    assert reencode(wordmark("black", "white"), encode_logo).format == "PNG"
