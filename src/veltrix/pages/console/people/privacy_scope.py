"""Tells a member what a page about a person, or an erasure from one event, does not cover."""

from __future__ import annotations

from collections.abc import Collection
from urllib.parse import urlencode

from veltrix.features.people.schemas import PersonProfile
from veltrix.pages.console.common.pages import Visitor
from veltrix.ports.members import Role


def person_url(email: str) -> str:
    return f"/console/people/person?{urlencode({'email': email})}"


async def other_events_notice(visitor: Visitor) -> str:
    """Return the notice for a member who is limited to some events, and nothing for other members.

    The notice is the same for every person, so that it reveals nothing about the other events.
    """
    if not visitor.member.events:
        return ""
    sign_ins, words = visitor.console.sign_ins, visitor.text["all_people"]
    members = await sign_ins.members.members(visitor.member.organizer)
    names = [sign_ins.profile(member).name for member in members if member.role is Role.OWNER]
    if not any(names):
        return str(words["not_covered_anonymous"])
    return str(words["not_covered"].format(owners=", ".join(filter(None, names))))


async def count_other_orders(visitor: Visitor, email: str, erased_events: Collection[str]) -> int:
    """Count the person's orders that the member can see outside these events."""
    person = await visitor.api.read(PersonProfile, "/v1/people/profile", email=email)
    return sum(order.event.id not in erased_events for order in person.orders)
