"""The API operation with which an organizer withdraws a consent on a person's behalf."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain.values import replace
from veltrix.features.people.lookup import PersonLookup
from veltrix.features.people.own_consents import OwnConsent, own_consents
from veltrix.features.privacy.news_consents import NewsConsents
from veltrix.features.registrations.attendee_lookup import Match, email_matcher, matches_among
from veltrix.features.registrations.consents import withdraw_consent
from veltrix.formats.encoding.encryption import Person
from veltrix.foundation.schemas.registration_requests import Email, email_spellings
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import ApiKey, Scope

WITHDRAWALS_PATH: Final = "/v1/people/consent-withdrawals"
_ATTEMPTS: Final = 3


class ConsentWithdrawalIn(msgspec.Struct, forbid_unknown_fields=True):
    """One of the `consents` of a person."""

    email: Email
    registration: Annotated[str, Meta(max_length=64)]
    key: Annotated[str, Meta(max_length=128)]


@dataclass(frozen=True)
class ConsentOperations:
    lookup: PersonLookup
    news: NewsConsents

    @Operation(
        "POST",
        WITHDRAWALS_PATH,
        "withdrawConsent",
        "Withdraw a person's consent",
        ORGANIZER,
        "Withdraws one of the `consents` of `getPerson`, and the person's others with the same `text`. This "
        "is possible in any status, and sends no mail.",
        scope=Scope.WRITE,
        filters_by_event=True,
        example={
            "email": "ada@example.org",
            "registration": "reg_01j9x7k2m3n4p5q6r7s8t9v0w1",
            "key": "photos",
        },
        returns="The consent is withdrawn",
        problems=("not_found",),
    )
    async def withdraw(self, request: HttpRequest, key: ApiKey, body: ConsentWithdrawalIn) -> None:
        email, language = email_spellings("/email", body.email)[0], request.language
        await self.lookup.ports.queries.sync_reads()  # a stale read could miss a recent order
        consents = (await self.lookup.person(key, email, language)).consents
        named = [each for each in consents if (each.registration, each.key) == (body.registration, body.key)]
        if not named:
            raise Problem("not_found")
        text = named[0].text
        for registration_id in dict.fromkeys(each.registration for each in consents if each.text == text):
            await self._withdraw_in(registration_id, email, text, language)

    async def _withdraw_in(self, registration_id: str, email: str, text: str, language: str) -> None:
        """Retry, because the reaction that spreads withdrawals may change the same order."""
        ports = self.lookup.ports
        for attempts_left in reversed(range(_ATTEMPTS)):
            order = await ports.queries.registration(registration_id)
            if order is None:
                return
            event = (await self.lookup.event_cache.latest(order.event)).event
            try:
                for match in await matches_among(ports.vault, [order], email_matcher(email)):
                    consents = own_consents(event, match, email, language)
                    await self._save(match, [each for each in consents if each.shown.text == text])
            except Problem:
                if not attempts_left:
                    raise
                await ports.queries.sync_reads()
            else:
                return

    async def _save(self, match: Match, consents: list[OwnConsent]) -> None:
        order, now = match.registration, format_timestamp(self.lookup.ports.clock.now_ms())
        changed = dict[int | None, Person]()
        for consent in consents:
            if consent.shown.withdrawn_at is None:
                withdraw_consent(consent.author, consent.shown.key, now)
                changed[consent.ticket_number] = consent.author
        for ticket_number, person in changed.items():
            await self.news.save_withdrawal(order, person, ticket_number)
            order = replace(order, version=order.version + 1)
