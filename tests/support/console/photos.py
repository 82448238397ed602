"""QR codes as a phone's camera sees them: turned, tilted, blurred, noisy, badly lit and compressed."""

from __future__ import annotations

import io
import math
import random
from typing import NamedTuple

import segno
from PIL import Image, ImageChops, ImageDraw, ImageFilter

SIZE = (640, 480)
FOCAL_LENGTH = 700  # in pixels
MODULE_PIXELS = 8


class Photo(NamedTuple):
    """A picture (JPEG), and the text of the code in it."""

    text: str
    jpeg: bytes


def render_code(code: segno.QRCode) -> Image.Image:
    """Render a QR code as a greyscale image with a white border."""
    buffer = io.BytesIO()
    code.save(buffer, kind="png", scale=MODULE_PIXELS, border=4)
    return Image.open(buffer).convert("L")


def photo(seed: int, text: str) -> Photo:
    """Return a simulated photo of a QR code for `text`. The result is deterministic for each seed."""
    rnd = random.Random(seed)
    code = segno.make(text, error=rnd.choice("LMQH"), boost_error=False, micro=False)
    paper = render_code(code)
    # A module is one square of a QR code.
    modules = paper.width / MODULE_PIXELS
    if rnd.random() < 0.15:
        paper = ImageChops.invert(paper)
    # `side` is the code's width in the photo, in pixels. `tilt` is in radians.
    side, tilt = rnd.uniform(max(120, modules * 3), 420), rnd.uniform(0, 0.6)
    coefficients = _perspective(paper.width, side, tilt, rnd)
    mask = Image.new("L", paper.size, 255).transform(SIZE, Image.Transform.PERSPECTIVE, coefficients)
    image = paper.transform(SIZE, Image.Transform.PERSPECTIVE, coefficients, Image.Resampling.BICUBIC)
    image = Image.composite(image, _background(rnd), mask)
    image = image.filter(ImageFilter.GaussianBlur(rnd.uniform(0, 0.35) * side / modules * math.cos(tilt)))
    image = ImageChops.multiply(image, _light(rnd))
    # Use `rnd` for the noise, so that it is reproducible.
    noise = Image.frombytes("L", SIZE, rnd.randbytes(SIZE[0] * SIZE[1]))
    image = Image.blend(image, noise, rnd.uniform(0, 0.15))
    buffer = io.BytesIO()
    image.save(buffer, "JPEG", quality=rnd.randint(40, 95))
    return Photo(text, buffer.getvalue())


def _background(rnd: random.Random) -> Image.Image:
    """Return a background of random rectangles."""
    table = Image.new("L", SIZE, rnd.randint(60, 230))
    draw = ImageDraw.Draw(table)
    for _ in range(12):
        x, y = rnd.randrange(SIZE[0]), rnd.randrange(SIZE[1])
        draw.rectangle((x, y, x + rnd.randint(5, 200), y + rnd.randint(5, 100)), fill=rnd.randrange(256))
    return table


def _light(rnd: random.Random) -> Image.Image:
    """Return a brightness gradient that simulates light from one side."""
    darkest = rnd.uniform(0.3, 0.9)
    light = Image.linear_gradient("L").resize((1600, 1600)).rotate(rnd.uniform(0, 360))
    light = light.crop((480, 560, 480 + SIZE[0], 560 + SIZE[1]))
    return light.point([round(255 * (darkest + (1 - darkest) * level / 255)) for level in range(256)])


def _perspective(width: int, side: float, tilt: float, rnd: random.Random) -> tuple[float, ...]:
    """Return Pillow's perspective coefficients for a square sheet that is rotated and tilted before the
    camera.
    """
    turn = rnd.uniform(0, 2 * math.pi)
    scale = side / width
    cos = math.cos(turn) * scale
    sin = math.sin(turn) * scale
    x = SIZE[0] / 2 + rnd.uniform(-40, 40)
    y = SIZE[1] / 2 + rnd.uniform(-20, 20)
    # The matrix columns are the sheet's two axes and its origin, in camera coordinates.
    x_axis = [cos, sin * math.cos(tilt), sin * math.sin(tilt)]
    y_axis = [-sin, cos * math.cos(tilt), cos * math.sin(tilt)]
    origin = [-width / 2 * (a + b) for a, b in zip(x_axis, y_axis, strict=True)]
    origin[2] += FOCAL_LENGTH
    (a, d, g), (b, e, h), (c, f, i) = (
        (FOCAL_LENGTH * u + x * w, FOCAL_LENGTH * v + y * w, w) for u, v, w in (x_axis, y_axis, origin)
    )
    # Pillow maps output pixels to input pixels, so it needs the inverse matrix, scaled to end in 1.
    inverse = (
        e * i - f * h, c * h - b * i, b * f - c * e,
        f * g - d * i, a * i - c * g, c * d - a * f,
        d * h - e * g, b * g - a * h, a * e - b * d,
    )  # fmt: skip
    return tuple(value / inverse[8] for value in inverse[:8])
