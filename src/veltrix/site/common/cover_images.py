"""Draws the picture of an event that has none: arcs around a point, in the organizer's colour.

An event always gets the same one, and others look different.
"""

from __future__ import annotations

from colorsys import hls_to_rgb, rgb_to_hls
from functools import lru_cache
from hashlib import blake2b
from typing import Final

from veltrix.domain import limits

WIDTH: Final = 960
HEIGHT: Final = 600
USUAL_COLOUR: Final = "#3b3fb6"
"""Of organizers who chose none."""
_ARCS: Final = 8
_LIGHTEST: Final = 0.52  # white text stays readable on the picture
_DARKER: Final = 0.62
_TURN: Final = 0.09  # of the colour wheel, at most, from one corner to the other


@lru_cache(maxsize=limits.PAGES_CACHED)
def cover(event: str, colour: str = "") -> str:
    """The picture as SVG, for a page or a file of its own."""
    seed = blake2b(event.encode(), digest_size=3 * _ARCS + 3).digest()
    hue, lightness, saturation = rgb_to_hls(*(int(part, 16) / 255 for part in _parts(colour or USUAL_COLOUR)))
    lightness = min(lightness, _LIGHTEST)
    other = hue + _TURN * (seed[0] / 127.5 - 1)
    colours = _hex(hue, lightness, saturation), _hex(other, lightness * _DARKER, saturation)
    middle = f"{WIDTH // 4 + 2 * seed[1]} {HEIGHT // 4 + seed[2]}"
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" class="cover" '
        'preserveAspectRatio="xMidYMid slice" aria-hidden="true">'
        f'<linearGradient id="cover" x2="1" y2="1"><stop stop-color="{colours[0]}"/>'
        f'<stop offset="1" stop-color="{colours[1]}"/></linearGradient>'
        f'<path fill="url(#cover)" d="M0 0h{WIDTH}v{HEIGHT}H0z"/>'
        f'<g fill="none" stroke="#fff" transform="translate({middle})">'
        + "".join(_arc(number, *seed[3 * number : 3 * number + 3]) for number in range(1, _ARCS + 1))
        + "</g></svg>"
    )


def _arc(number: int, width: int, dash: int, gap: int) -> str:
    """A circle of dashes. Those further outside are fainter."""
    strength = f".{34 - 3 * number:02}"
    return (
        f'<circle r="{58 * number}" stroke-opacity="{strength}" stroke-width="{12 + width // 12}" '
        f'stroke-dasharray="{60 + dash + 8 * number} {40 + gap // 2}"/>'
    )


def _parts(colour: str) -> tuple[str, str, str]:
    return colour[1:3], colour[3:5], colour[5:7]


def _hex(hue: float, lightness: float, saturation: float) -> str:
    return "#" + "".join(f"{round(255 * part):02x}" for part in hls_to_rgb(hue % 1, lightness, saturation))
