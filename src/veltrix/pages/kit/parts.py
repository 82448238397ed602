"""View models that page handlers pass to the Jinja macros of the shared UI kit."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Tone = Literal["good", "warn", "bad", "plain"]


@dataclass(frozen=True, slots=True)
class Link:
    """A tab, button or menu item."""

    label: str
    href: str
    icon: str = ""
    current: bool = False
    dialog: bool = False
    """Whether the target opens in a dialog."""
    action: str = ""
    """If set, a click posts a form with this value in its field `action`."""
    danger: bool = False


@dataclass(frozen=True, slots=True)
class Badge:
    label: str
    tone: Tone = "warn"


@dataclass(frozen=True, slots=True)
class Notice:
    """A message about a problem, with an optional link to resolve it."""

    title: str
    text: str = ""
    tone: Tone = "warn"
    link: Link | None = None
