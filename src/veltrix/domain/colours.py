"""Makes an organizer's colour readable: links, and the text on buttons, reach the contrast of WCAG AA.

On light pages the colour becomes darker where necessary, on dark pages lighter. Its hue stays.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final, NamedTuple

_COLOUR: Final = re.compile(r"#[0-9a-f]{6}", re.ASCII)
_MIN_CONTRAST: Final = 4.6
"""A little more than the 4.5 of WCAG 2.2, because colours are rounded."""
_WHITE: Final = (255, 255, 255)
_BLACK: Final = (0, 0, 0)
_LIGHT_BACKGROUND: Final = (243, 244, 246)
"""The darkest background of text on light pages and in mails."""
_DARK_BACKGROUND: Final = (30, 32, 48)
"""The lightest background of text on dark pages."""
_DARK_TEXT: Final = (20, 21, 31)
_MIX_STEPS: Final = 100
_LINEAR_BELOW: Final = 0.04045  # sRGB, IEC 61966-2-1

RGB = tuple[int, int, int]


class Shades(NamedTuple):
    """A colour's variants for light and dark pages. Each `_ink` is the colour of text on that variant."""

    light: str
    light_ink: str
    dark: str
    dark_ink: str


def is_colour(text: str) -> bool:
    """Whether a text is a colour such as `#3b3fb6`."""
    return _COLOUR.fullmatch(text) is not None


@lru_cache(maxsize=1_024)
def shades_of(colour: str) -> Shades:
    """The readable shades of a colour."""
    original = _rgb(colour)
    light = _readable(original, _BLACK, _LIGHT_BACKGROUND)
    dark = _readable(original, _WHITE, _DARK_BACKGROUND)
    return Shades(_hex(light), _hex(_WHITE), _hex(dark), _hex(_DARK_TEXT))


def contrast(first: str, second: str) -> float:
    """The contrast ratio of two colours, from 1 to 21 (WCAG 2.2)."""
    return _contrast(_rgb(first), _rgb(second))


def _readable(colour: RGB, towards: RGB, background: RGB) -> RGB:
    """The colour, mixed with as little of `towards` as makes it readable on `background`."""
    for step in range(_MIX_STEPS + 1):
        mixed = _mixed(colour, towards, step / _MIX_STEPS)
        if _contrast(mixed, background) >= _MIN_CONTRAST:
            return mixed
    return towards


def _mixed(first: RGB, second: RGB, share: float) -> RGB:
    red, green, blue = (round(a + (b - a) * share) for a, b in zip(first, second, strict=True))
    return red, green, blue


def _contrast(first: RGB, second: RGB) -> float:
    darker, lighter = sorted((_luminance(first), _luminance(second)))
    return (lighter + 0.05) / (darker + 0.05)


def _luminance(colour: RGB) -> float:
    """Return the relative luminance, as WCAG 2.2 defines it."""
    red, green, blue = map(_linear, colour)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


def _linear(channel: int) -> float:
    """Convert an sRGB channel (0 to 255) to linear light (0 to 1)."""
    share = channel / 255
    return share / 12.92 if share <= _LINEAR_BELOW else float(((share + 0.055) / 1.055) ** 2.4)


def _rgb(colour: str) -> RGB:
    return int(colour[1:3], 16), int(colour[3:5], 16), int(colour[5:7], 16)


def _hex(colour: RGB) -> str:
    return "#{:02x}{:02x}{:02x}".format(*colour)
