"""What a registration stores about multi-visit passes."""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType, field


class PassUse(Struct, frozen=True):
    """A used visit of a pass. `id` identifies its `PassVisit`; `event` is the occurrence visited."""

    id: str
    event: str
    starts_ms: int
    """The start when the visit was booked. Only the occurrence's event has the current one."""


class Pass(Struct, frozen=True):
    """The state of a registration's multi-visit passes. `uses` are the used visits, oldest first.

    - `more` (visits added, or removed if negative) and `until_ms` (expiry) are the organizer's corrections.
    - `bought_ms` is the original purchase time of a pass that was transferred from another registration.
    - `booked_with` lists the earlier registrations under which a transferred pass's visits were booked.
    """

    uses: tuple[PassUse, ...] = ()
    more: int = 0
    until_ms: int | UnsetType = UNSET
    bought_ms: int | UnsetType = UNSET
    booked_with: tuple[str, ...] | UnsetType = UNSET


class PassVisit(Struct, frozen=True):
    """Marks a registration as booked with a pass.

    `spent` means that a late cancellation forfeited the visit. A transferred ticket keeps this mark, so it
    does not prove that the ticket's holder holds the pass.
    """

    id: str
    pass_id: str = field(name="card")
    spent: bool | UnsetType = UNSET
