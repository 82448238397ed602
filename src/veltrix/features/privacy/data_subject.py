"""Finds the registrations, orders and encryption keys of a person whose data is exported or erased (GDPR).

Current registrations are not enough. If Ada registers and then transfers her ticket to Bob, the registration
is Bob's, but the log still has Ada's encrypted data, and her order may be owed a refund. The search therefore
starts from her history: the outcomes ("decisions") of all commands stored under the hash of her address.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain.commands import KIND_OF, AttributeKey
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.money.orders import orders_of_person
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, split_keys
from veltrix.domain.statement import Statement, orders_statement
from veltrix.features.registrations.transfers import follow_transfers
from veltrix.foundation.commands.buyers import BuyerContact, corrected_buyer
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.registration_responses import NotReturned
from veltrix.ports.paging import all_registrations, history_of
from veltrix.ports.queries import Filter, Queries

_ATTRIBUTE_KEY_KIND: Final = KIND_OF[AttributeKey]
"""The kind of the command that assigns an encryption key to a person before their erasure."""

DecisionWithFact = tuple[Decision, NumberedFact | None]
"""A command's outcome, and the resulting change, if any, which may include a snapshot of the registration."""


@dataclass(slots=True)
class SubjectEventData:
    """A person's data in one event."""

    cached_event: CachedEvent
    person: str
    """The event's keyed hash of the person's e-mail address."""
    decisions: list[DecisionWithFact]
    registrations: list[Registration] = field(default_factory=list)
    """The registrations that the person holds or held, or to which they transferred tickets."""
    orders: set[str] = field(default_factory=set)
    """The ids of the orders that the person bought and pays for."""
    guest_registrations: list[Registration] = field(default_factory=list)
    """Other people's registrations in which the person has a ticket."""
    all_keys: list[str] = field(default_factory=list)
    """The keys that erasing the person destroys: `keys`, and the keys attributed to the person."""

    @property
    def own_registrations(self) -> list[Registration]:
        return [registration for registration in self.registrations if registration.person == self.person]

    @property
    def keys(self) -> set[str]:
        """The ids of the keys of all data that the person submitted."""
        return {key for decision, _ in self.decisions for key in split_keys(decision.key_id)}

    def registration_snapshots(self) -> list[Registration]:
        """The known versions of registrations while the person was their contact."""
        facts = (numbered.fact for _, numbered in self.decisions if numbered is not None)
        snapshots = (fact.registration for fact in facts if fact.registration is not None)
        return [
            *self.own_registrations,
            *(snapshot for snapshot in snapshots if snapshot.person == self.person),
        ]

    def holder_versions(self, registration: Registration) -> set[int]:
        """Return the values of the counter `registration.holder` while the person held the registration.

        The counter rises whenever the contact changes. If Ada registers (1) and transfers the ticket to Bob
        (2), her result is {1}. If version 2 is in `registration.corrected`, that version instead corrected a
        mistyped address. Version 1 is then excluded, because the owner of the mistyped address only received
        somebody else's mail.
        """
        versions = {
            snapshot.holder for snapshot in self.registration_snapshots() if snapshot.id == registration.id
        }
        return {version for version in versions if version + 1 not in (registration.corrected or ())}

    def statement(self, registration: Registration) -> Statement:
        """Return the person's share of the registration's charges, payments and refunds."""
        return orders_statement(self.orders, [(self.cached_event.event, registration)])

    def refunds_due(self) -> list[NotReturned]:
        """Return the amounts not yet refunded to the person.

        Refunds in progress are included, because they may still need the person's bank details.
        """
        refunds = []
        for registration in self.registrations:
            statement = self.statement(registration)
            if statement.refundable_minor and not registration.is_test_mode:
                refunds.append(NotReturned(registration.id, statement.refundable_minor, statement.currency))
        return refunds


@dataclass(slots=True)
class DataSubject:
    """A person across several events of an organizer."""

    organizer: str
    email: str | None
    """The person's address, or None if it was erased or never given."""
    events: Sequence[SubjectEventData]
    """The person's data, by event."""
    by_link: bool = False
    """Whether the person is identified only by a registration link.

    Anybody can register with any address, so nothing may then be looked up by address.
    """
    earlier_emails: Sequence[str] = ()
    """Addresses that were later corrected to `email`. Only erasures use them."""
    hashes: Mapping[str, str] = field(default_factory=dict)
    """For an export by address, the person's hash by event id, including events without their data."""

    @property
    def emails(self) -> list[str]:
        """The current address and the earlier ones; empty without a current address."""
        return [] if self.email is None else [self.email, *self.earlier_emails]


async def find_event_data(
    queries: Queries, cached_event: CachedEvent, person: str, registration_id: str = ""
) -> SubjectEventData:
    """Find a person's data in an event, or only in one registration if `registration_id` is given."""
    event_id = cached_event.event.id
    history = [decided async for decided in history_of(queries, event_id, person)]
    decisions = [
        decided
        for decided in history
        if decided[0].kind != _ATTRIBUTE_KEY_KIND  # part of an erasure, without data
        and registration_id in ("", registration_of(*decided))
    ]
    registrations: dict[str, Registration] = {}
    if not registration_id:
        registrations = {
            held.id: held async for held in all_registrations(queries, Filter(event_id, person=person))
        }
    # A decision's `subject` is the id of what the command was about, usually a registration.
    for subject_id in dict.fromkeys([registration_id, *(decision.subject for decision, _ in decisions)]):
        is_new = subject_id not in registrations and is_id(REGISTRATION, subject_id)
        if is_new and (registration := await queries.registration(subject_id)) is not None:
            registrations[subject_id] = registration
    # Add the registrations to which tickets were transferred.
    for origin in list(registrations.values()):
        registrations |= {target.id: target for target in await follow_transfers(queries, origin)}
    order_ids = {
        order_id
        for registration in registrations.values()
        for order_id in orders_of_person(registration, person)
    }
    all_keys = [key for decision, _ in history for key in split_keys(decision.key_id)]
    return SubjectEventData(
        cached_event, person, decisions, list(registrations.values()), order_ids, all_keys=all_keys
    )


async def earlier_contacts(queries: Queries, event: str, person: str) -> AsyncIterator[BuyerContact]:
    """Yield the person's contact data from before their address was corrected to the present one.

    Corrections can form a chain: after a@ was corrected to b@ and then to c@, a search for c@ yields both.
    """
    # Pairs of an address hash and a registration id, or "" for any. An earlier address counts only for the
    # corrected registration, because that address may belong to a stranger with other registrations.
    queue = [(person, "")]
    for later_person, registration_id in queue:
        async for decision, numbered_fact in history_of(queries, event, later_person):
            correction = None if numbered_fact is None else await corrected_buyer(queries, numbered_fact.fact)
            if correction is not None and registration_id in ("", decision.subject):
                previous_contact = correction[0]
                yield previous_contact
                if (previous_contact.person, decision.subject) not in queue:
                    queue.append((previous_contact.person, decision.subject))


def registration_of(decision: Decision, fact: NumberedFact | None) -> str | None:
    """Return the id of the registration that the command changed, if any."""
    return None if fact is None or fact.fact.registration is None else decision.subject
