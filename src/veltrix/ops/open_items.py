"""Money that is unaccounted for, as `veltrix restore` and `veltrix doctor` report it."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from veltrix.domain.credentials import Signer
from veltrix.ports.documents import Documents
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


@dataclass(frozen=True, slots=True)
class OpenItem:
    """An unresolved problem that needs an organizer's or operator's attention.

    `said` is a one-line description. `remedy` is printed once for all of an organizer's items that share it.
    `kind` and `details` are machine-readable.
    """

    kind: str
    organizer: str
    said: str
    remedy: str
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
