"""Types for open items: problems, such as unaccounted money, that `veltrix restore` and `doctor` report."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from veltrix.domain.credentials import Signer
from veltrix.ports.documents import Documents
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


@dataclass(frozen=True, slots=True)
class OpenItem:
    """An unresolved problem that needs an organizer's or operator's attention."""

    kind: str
    """A machine-readable category."""
    organizer: str
    """Empty if the item is for the operator."""
    said: str
    """A one-line description."""
    remedy: str
    """What to do. Items of one organizer with the same remedy are printed together."""
    details: dict[str, Any] = field(default_factory=dict)


def printable(text: str) -> str:
    """Replace unprintable characters in user-supplied text with spaces."""
    return "".join(character if character.isprintable() else " " for character in text)


@dataclass(frozen=True, slots=True)
class ReadOnlyStores:
    """The stores from which open items are read, possibly while the services are running."""

    documents: Documents
    queries: Queries
    vault: Vault
    signer: Signer
