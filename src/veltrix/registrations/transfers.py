"""Follows tickets that were passed on."""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.identifiers import received_id
from veltrix.domain.registration import Registration
from veltrix.ports.queries import Queries


def received_ids(giver: Registration) -> list[str]:
    """The ids of the registrations that tickets of this one became when they were passed on."""
    return [
        received_id(giver.id, seat.number)
        for seat in giver.seats
        if seat.passed_on is True and not seat.active and seat.addon is UNSET
    ]


async def received_from(queries: Queries, giver: Registration) -> list[Registration]:
    """The registrations that tickets of this one became when they were passed on, and what those became."""
    found: list[Registration] = []
    givers = [giver]
    for _ in range(limits.PASSED_ON_FOLLOWED):
        ids = [identity for each in givers for identity in received_ids(each)]
        takers = [await queries.registration(identity) for identity in ids]
        givers = [taker for taker in takers if taker is not None]
        if not givers:
            break
        found += givers
    return found
