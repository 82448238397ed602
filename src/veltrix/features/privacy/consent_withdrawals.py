"""Carries the withdrawal of a consent to the same person's other orders that ask it in the same words.

Ada books six webinars and ticks "Pass my address to Acme" once. When she withdraws on the page of one date, a
reaction finds her other orders by her address, and withdraws there too. It sends no mail, and nobody waits
for it, so her link reveals nothing about those orders. Giving a consent never spreads, because anybody can
order under any address.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.domain.facts import CONSENT_WITHDRAWN, FactKind, NumberedFact
from veltrix.domain.values import replace
from veltrix.features.privacy.address_search import AddressSearch
from veltrix.features.privacy.news_consents import NewsConsents
from veltrix.features.registrations.attendee_lookup import Match
from veltrix.features.registrations.consents import (
    PersonalConsent,
    add_unrecorded_consents,
    personal_consents,
    withdraw_consent,
)
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.event_query import EventOrder
from veltrix.ports.paging import hash_key_pages


class ConsentWithdrawals:
    def __init__(self, reactions: ReactionStore, event_cache: EventCache, news: NewsConsents) -> None:
        self._queries = reactions.ports.queries
        self._vault = reactions.ports.vault
        self._event_cache = event_cache
        self._news = news
        self.reaction = Reaction(ReactionName.CONSENTS, reactions, _edited_registration, self._spread)

    async def _spread(self, organizer: str, registration_id: str) -> None:
        order = await self._queries.registration(registration_id)
        if order is None:
            return
        form = (await self._event_cache.latest(order.event)).event.spec.form
        if not form.permissions:
            return
        (decrypted,) = await decrypt_registrations(self._vault, [order])
        withdrawals = [each for each in personal_consents(form, order, decrypted) if each.withdrawn_ms]
        for email in dict.fromkeys(withdrawal.author.email for withdrawal in withdrawals):
            for match in await self._orders_of(organizer, email):
                await self._withdraw_in(match, withdrawals)

    async def _orders_of(self, organizer: str, email: str) -> list[Match]:
        search = AddressSearch(self._queries, self._vault, email)
        async for hash_keys in hash_key_pages(self._queries, organizer, EventOrder.ID):
            await search.search(hash_keys)
        return [match for matches in search.matches.values() for match in matches]

    async def _withdraw_in(self, match: Match, withdrawals: Sequence[PersonalConsent]) -> None:
        """Raises `Problem` if the order has changed meanwhile, so that the reaction is retried."""
        order = match.registration
        form = (await self._event_cache.latest(order.event)).event.spec.form
        add_unrecorded_consents(match.decrypted, form)
        changed = dict[int | None, Person]()
        for consent in personal_consents(form, order, match.decrypted):
            withdrawn_ms = next((each.withdrawn_ms for each in withdrawals if each.ends(consent)), None)
            if withdrawn_ms is not None:
                withdraw_consent(consent.author, consent.key, format_timestamp(withdrawn_ms))
                changed[consent.ticket_number] = consent.author
        for ticket_number, person in changed.items():
            await self._news.save_withdrawal(order, person, ticket_number)
            order = replace(order, version=order.version + 1)


def _edited_registration(numbered: NumberedFact) -> str | None:
    """Return the id of a registration that was edited, which has no reason, or in which only a consent was
    withdrawn."""
    fact = numbered.fact
    may_withdraw = not fact.reason or fact.reason == CONSENT_WITHDRAWN
    if fact.kind is FactKind.REGISTRATION_CHANGED and fact.registration and may_withdraw:
        return fact.registration.id
    return None
