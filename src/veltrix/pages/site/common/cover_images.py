"""Generates the cover image of an event that has no picture: one of several motifs on a gradient in the
organizer's colour. The event id is the seed, so an event always gets the same image.

Each motif function returns SVG elements. Its constants only affect the look, and the seed's bytes (0 to 255)
vary the positions and sizes, which are in pixels.
"""

from __future__ import annotations

from colorsys import hls_to_rgb, rgb_to_hls
from functools import lru_cache
from hashlib import blake2b
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event

WIDTH: Final = 960
HEIGHT: Final = 600
_PALETTE: Final = ("#3b3fb6", "#0f766e", "#c2410c", "#a21caf", "#0369a1", "#be123c", "#6d28d9")
"""The default colours, for organizers who have not chosen one."""
_LIGHTNESS_MAX: Final = 0.52  # white text stays readable on the picture
_DARKENING_FACTOR: Final = 0.72
_HUE_SHIFTS: Final = (-0.12, -0.08, -0.05, 0.04)  # across the gradient, as fractions of the colour wheel


def event_cover(event: Event, colour: str) -> str:
    """Return the event's cover as SVG. All occurrences of a series share one cover."""
    return cover_svg(event.spec.series.id if event.spec.series else event.id, colour)


@lru_cache(maxsize=limits.PAGES_CACHED)
def cover_svg(event: str, colour: str = "") -> str:
    """The cover image as SVG, to inline in a page or to use as a file."""
    # The last three bytes select motif, hue shift and colour. The motifs use the others for their shapes.
    seed = blake2b(event.encode(), digest_size=32).digest()
    colour = colour or _PALETTE[seed[31] % len(_PALETTE)]
    hue, lightness, saturation = rgb_to_hls(*(part / 255 for part in bytes.fromhex(colour[1:7])))
    lightness = min(lightness, _LIGHTNESS_MAX)
    end_hue = hue + _HUE_SHIFTS[seed[30] % len(_HUE_SHIFTS)]
    colours = _hex(hue, lightness, saturation), _hex(end_hue, lightness * _DARKENING_FACTOR, saturation)
    gradient = f"c{seed[:4].hex()}"  # a page may show several covers
    motifs = _rings, _waves, _hills, _discs, _arches
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" class="cover" '
        'preserveAspectRatio="xMidYMid slice" aria-hidden="true">'
        f'<linearGradient id="{gradient}" x2="1" y2="1"><stop stop-color="{colours[0]}"/>'
        f'<stop offset="1" stop-color="{colours[1]}"/></linearGradient>'
        f'<path fill="url(#{gradient})" d="M0 0h{WIDTH}v{HEIGHT}H0z"/>'
        f"{motifs[seed[29] % len(motifs)](seed)}</svg>"
    )


def _rings(seed: bytes) -> str:
    """Draw eight concentric dashed rings that fade outwards."""
    rings = "".join(
        f'<circle r="{58 * ring}" stroke-opacity=".{34 - 3 * ring:02}" stroke-width="{12 + width // 12}" '
        f'stroke-dasharray="{60 + dash + 8 * ring} {40 + gap // 2}"/>'
        for ring, (width, dash, gap) in enumerate(_triples(seed, count=8), 1)
    )
    centre = f"{WIDTH // 4 + 2 * seed[0]} {HEIGHT // 4 + seed[1]}"
    return f'<g fill="none" stroke="#fff" transform="translate({centre})">{rings}</g>'


def _sun(seed: bytes) -> str:
    """Draw a white disc with two halos."""
    centre = f'cx="{220 + 2 * seed[0]}" cy="{215 + seed[1] // 16}"'
    return (
        f'<g fill="#fff"><circle {centre} r="170" opacity=".1"/><circle {centre} r="115" opacity=".14"/>'
        f'<circle {centre} r="70" opacity=".85"/></g>'
    )


def _waves(seed: bytes) -> str:
    """Draw five rows of waves in front of a sun."""
    waves = "".join(
        f'<path d="M-{shift} {335 + 50 * row}q80-{30 + height // 12} 160 0{"t160 0" * 7}V600H0z"/>'
        for row, (shift, height, _) in enumerate(_triples(seed, count=5))
    )
    return f'{_sun(seed)}<g fill="#0b1030" fill-opacity=".38">{waves}</g>'


def _hills(seed: bytes) -> str:
    """Draw four zigzag ridges in front of a sun."""
    ridges = []
    for row in range(4):
        heights = (
            335 + 60 * row + (-1) ** (peak + row) * (20 + seed[2 + 6 * row + peak] // 6) for peak in range(6)
        )
        points = " ".join(f"{220 * peak - 35 * row} {height}" for peak, height in enumerate(heights))
        ridges.append(f'<path d="M{points}V600H0z"/>')
    return f'{_sun(seed)}<g fill="#0b1030" fill-opacity=".36">{"".join(ridges)}</g>'


def _discs(seed: bytes) -> str:
    """Draw eight translucent discs from left to right."""
    discs = "".join(
        f'<circle cx="{120 * column + x // 3}" cy="{60 + 2 * y}" r="{60 + size * 2 // 3}"/>'
        for column, (x, y, size) in enumerate(_triples(seed, count=8))
    )
    return f'<g fill="#fff" fill-opacity=".13">{discs}</g>'


def _arches(seed: bytes) -> str:
    """Draw concentric half circles at the bottom left and the top right."""

    def stack(x: int, y: int, count: int) -> str:
        return "".join(f'<circle cx="{x}" cy="{y}" r="{85 * ring}"/>' for ring in range(1, count + 1))

    rising, hanging = stack(100 + seed[0], y=HEIGHT, count=6), stack(WIDTH - seed[1], y=0, count=4)
    return f'<g fill="#fff" fill-opacity=".08">{rising}{hanging}</g>'


def _triples(seed: bytes, count: int) -> list[bytes]:
    """Return three seed bytes for each of `count` shapes. Bytes 0 and 1 are left for the motif's position."""
    return [seed[2 + 3 * index : 5 + 3 * index] for index in range(count)]


def _hex(hue: float, lightness: float, saturation: float) -> str:
    return "#" + "".join(f"{round(255 * part):02x}" for part in hls_to_rgb(hue % 1, lightness, saturation))
