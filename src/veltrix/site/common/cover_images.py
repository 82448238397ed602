"""Generates the default cover image of an event that has no picture: dashed circles on a gradient in the
organizer's colour. The event id is the seed, so an event always gets the same image."""

from __future__ import annotations

from colorsys import hls_to_rgb, rgb_to_hls
from functools import lru_cache
from hashlib import blake2b
from typing import Final

from veltrix.domain import limits

WIDTH: Final = 960
HEIGHT: Final = 600
DEFAULT_COVER_COLOUR: Final = "#3b3fb6"
"""For organizers who have not chosen a colour."""
_ARCS: Final = 8
_LIGHTNESS_MAX: Final = 0.52  # white text stays readable on the picture
_DARKENING_FACTOR: Final = 0.62
_HUE_SHIFT_MAX: Final = 0.09  # largest hue shift across the gradient, as a fraction of the colour wheel


@lru_cache(maxsize=limits.PAGES_CACHED)
def cover_svg(event: str, colour: str = "") -> str:
    """The cover image as SVG, to inline in a page or to use as a file."""
    seed = blake2b(event.encode(), digest_size=3 * _ARCS + 3).digest()
    hue, lightness, saturation = rgb_to_hls(
        *(int(part, 16) / 255 for part in _rgb_parts(colour or DEFAULT_COVER_COLOUR))
    )
    lightness = min(lightness, _LIGHTNESS_MAX)
    end_hue = hue + _HUE_SHIFT_MAX * (seed[0] / 127.5 - 1)
    colours = _hex(hue, lightness, saturation), _hex(end_hue, lightness * _DARKENING_FACTOR, saturation)
    centre = f"{WIDTH // 4 + 2 * seed[1]} {HEIGHT // 4 + seed[2]}"
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" class="cover" '
        'preserveAspectRatio="xMidYMid slice" aria-hidden="true">'
        f'<linearGradient id="cover" x2="1" y2="1"><stop stop-color="{colours[0]}"/>'
        f'<stop offset="1" stop-color="{colours[1]}"/></linearGradient>'
        f'<path fill="url(#cover)" d="M0 0h{WIDTH}v{HEIGHT}H0z"/>'
        f'<g fill="none" stroke="#fff" transform="translate({centre})">'
        + "".join(_arc(number, *seed[3 * number : 3 * number + 3]) for number in range(1, _ARCS + 1))
        + "</g></svg>"
    )


def _arc(number: int, width: int, dash: int, gap: int) -> str:
    """A dashed circle. Outer circles are fainter."""
    opacity = f".{34 - 3 * number:02}"
    return (
        f'<circle r="{58 * number}" stroke-opacity="{opacity}" stroke-width="{12 + width // 12}" '
        f'stroke-dasharray="{60 + dash + 8 * number} {40 + gap // 2}"/>'
    )


def _rgb_parts(colour: str) -> tuple[str, str, str]:
    return colour[1:3], colour[3:5], colour[5:7]


def _hex(hue: float, lightness: float, saturation: float) -> str:
    return "#" + "".join(f"{round(255 * part):02x}" for part in hls_to_rgb(hue % 1, lightness, saturation))
