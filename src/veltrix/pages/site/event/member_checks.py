"""Unlocks the checkout's ticket types that require a membership list.

The panel below such a ticket type is part of the ticket form, so the visitor's choice survives each step:

1. The button `member_for` opens the panel for a ticket type.
2. `member_email` requests the mail, whose link leads back to the choice with a proof in `member`.
3. `member_code` yields that proof without leaving the page, as an embedded form needs.

Later forms carry the proof. On request, a cookie keeps it too. A proxy ignores cookies and serves the locked
page, but the button is never cached, and then unlocks without a mail. Until the proof arrives, the same
cookie holds a mark of the address, so that a forwarded link is not remembered by another device.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Final, Literal, NamedTuple
from urllib.parse import quote

from veltrix.domain import limits
from veltrix.domain.events.event import Event, MembershipTerms
from veltrix.domain.money.pricing import first_step
from veltrix.domain.orders.registration import Registration
from veltrix.features.memberships.checks import MembershipChecks
from veltrix.features.memberships.proofs import TOKEN_FIELD, Destination, MembershipProofs
from veltrix.features.memberships.tokens import ProofTokens, ProvenAddress
from veltrix.formats.texts import texts
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.registration_requests import email_spellings
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.form_errors import form_error
from veltrix.foundation.web.problem_codes import problem_text
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.forms import QUANTITY_PREFIX
from veltrix.pages.site.common.pages import Pages, is_framed
from veltrix.pages.site.common.slot_fields import SLOT_FIELD

_COOKIE_PREFIX: Final = "member_"
_PANEL_FIELDS: Final = ("for", "type", "email", "sent_to", "code", "remember", "step")
_CHOICE_FIELD: Final = re.compile(rf"[nd]\.[\w-]{{1,64}}|code|ref|change|{SLOT_FIELD.pattern}")
"""The fields that the mailed link restores: quantities, dates, access code, referral and time slots."""
_CHOICE_MAX_CHARS: Final = 200
_MARK_DAYS: Final = 2  # as long as the mail can work


class MemberPanel(NamedTuple):
    """The form in which a visitor proves their address."""

    ticket_type: str
    email: str = ""
    is_sent: bool = False
    remember: bool = False
    error: str = ""
    status: int = 200
    list_name: str = ""
    """Empty if the list was deleted."""
    refusal: Literal["", "not_valid", "ends_early"] = ""
    """The key of the text that says why a proven address does not unlock the ticket type."""


class MemberCheck(NamedTuple):
    """What the checkout knows about the visitor's memberships."""

    email: str = ""
    """The proven address, if it is a member's."""
    allowances: Mapping[str, int] = MappingProxyType({})
    """How many tickets of each unlocked type the visitor may order."""
    panel: MemberPanel | None = None
    stays_on_tickets: bool = False
    """Whether the request only concerns the proof, or its proof has expired."""
    is_expired: bool = False
    cookie: tuple[bytes, bytes] | None = None
    """The header that makes the device remember or forget the address."""
    used_up: frozenset[str] = frozenset()
    """The ticket types that are locked again, because the member has as many as allowed."""


NO_MEMBER: Final = MemberCheck()


class MemberChecks:
    def __init__(
        self,
        settings: LiveSettings,
        pages: Pages,
        tokens: ProofTokens,
        checks: MembershipChecks,
        proofs: MembershipProofs,
    ) -> None:
        self._settings = settings
        self._pages = pages
        self._tokens = tokens
        self._checks = checks
        self._proofs = proofs

    def is_remembered(self, request: HttpRequest, event: Event) -> bool:
        """Whether the device has a proof that the event's page would use."""
        if _COOKIE_PREFIX.encode() not in request.headers.get(b"cookie", b""):
            return False
        return bool(event.spec.membership_lists) and self._remembered(request, event.organizer) is not None

    async def check(
        self, request: HttpRequest, events: Sequence[Event], values: dict[str, str], proven_email: str = ""
    ) -> MemberCheck:
        """Act on the panel's fields, and replace them in `values` with the visitor's proof, if any.

        `events` are the page's event, or the dates of a booking. `proven_email` is the address of a member's
        unpaid order that the visitor is about to replace.
        """
        token = values.pop(TOKEN_FIELD, "")
        event_by_type = _events_by_member_type(events)
        if not event_by_type:
            return NO_MEMBER
        organizer = events[0].organizer
        fields = {name: values.pop(f"member_{name}", "").strip() for name in _PANEL_FIELDS}
        if fields["step"] == "forget":
            return MemberCheck(stays_on_tickets=True, cookie=self._cookie(organizer, "", days=0))
        proof = self._tokens.read(organizer, token) or self._remembered(request, organizer)
        if proof is None and proven_email:
            proof = self._tokens.prove(proven_email)
        type_key = fields["for"] or fields["type"]
        panel = None
        if type_key in event_by_type:
            panel, new_proof = await self._use_panel(
                request, event_by_type[type_key], type_key, fields, values
            )
            proof = new_proof or proof
        is_acting = any(fields[name] for name in ("for", "email", "code", "step"))
        if panel is not None:
            panel = await self._described(panel, event_by_type[type_key], proof)
        is_expired = bool(token) and proof is None
        # A link or cookie outlasts an erasure, so the address in it is shown only while a list has it.
        if proof is not None and not await self._is_member(event_by_type, proof.email):
            proof = None
        cookie = None if is_framed(request) else self._new_cookie(request, organizer, panel, proof)
        if proof is None:
            return MemberCheck(
                panel=panel, stays_on_tickets=is_acting or is_expired, is_expired=is_expired, cookie=cookie
            )
        # Forms and URLs never get a remembered proof's long life.
        last_day = min(proof.last_day, self._tokens.prove(proof.email).last_day)
        values[TOKEN_FIELD] = self._tokens.token(organizer, ProvenAddress(proof.email, last_day))
        allowances = await self._allowances(event_by_type, proof.email, is_booking=len(events) > 1)
        if type_key in allowances:
            panel = None
            values[QUANTITY_PREFIX + type_key] = "1"
        return MemberCheck(proof.email, allowances, panel, is_acting, cookie=cookie)

    async def less_ordered(
        self, member: MemberCheck, event: Event, reservation: Registration | None
    ) -> MemberCheck:
        """Lower the allowances by the member's orders, except the reservation that the visitor replaces."""
        spec = event.spec
        if not member.allowances or spec.sells_passes:
            return member
        ordered = await self._checks.ordered(event, member.email, reservation.id if reservation else "")
        left = {
            each.key: member.allowances[each.key] - ordered[first_step(spec, each.key)] // (each.admits or 1)
            for each in spec.ticket_types
            if each.key in member.allowances
        }
        allowances = {key: count for key, count in left.items() if count > 0}
        return member._replace(allowances=allowances, used_up=frozenset(left.keys() - allowances.keys()))

    async def _is_member(self, event_by_type: Mapping[str, Event], email: str) -> bool:
        for type_key, event in event_by_type.items():
            if (await self._checks.match_today(event, _terms(event, type_key).list_id, email)).memberships:
                return True
        return False

    async def _described(self, panel: MemberPanel, event: Event, proof: ProvenAddress | None) -> MemberPanel:
        """Add what the panel says about the list, and about a proven address that does not unlock it."""
        list_id = _terms(event, panel.ticket_type).list_id
        panel = panel._replace(list_name=await self._checks.list_name(event.organizer, list_id))
        if proof is None:
            return panel
        match = await self._checks.match_today(event, list_id, proof.email)
        return panel._replace(refusal="ends_early" if match.memberships else "not_valid")

    def _new_cookie(
        self, request: HttpRequest, organizer: str, panel: MemberPanel | None, proof: ProvenAddress | None
    ) -> tuple[bytes, bytes] | None:
        """Mark a device that asks to be remembered, or exchange its mark for a lasting proof."""
        if panel is not None and panel.is_sent and panel.remember:
            return self._cookie(organizer, self._tokens.mark(organizer, panel.email), _MARK_DAYS)
        if proof is None or _cookie_value(request, organizer) != self._tokens.mark(organizer, proof.email):
            return None
        days = limits.MEMBER_REMEMBERED_DAYS
        lasting_token = self._tokens.token(organizer, self._tokens.prove(proof.email, days=days))
        return self._cookie(organizer, lasting_token, days)

    async def _use_panel(
        self,
        request: HttpRequest,
        event: Event,
        type_key: str,
        fields: Mapping[str, str],
        values: Mapping[str, str],
    ) -> tuple[MemberPanel | None, ProvenAddress | None]:
        """Take the panel's next step. Return the panel to show, and the proof if a code was accepted."""
        language = self._pages.language(request)
        list_id = _terms(event, type_key).list_id
        email = (fields["sent_to"] or fields["email"])[: limits.EMAIL_MAX_CHARS + 1]
        panel = MemberPanel(type_key, email, bool(fields["sent_to"]), bool(fields["remember"]))
        if request.method != "POST":  # the mailed link names the type, in case it stays locked
            return MemberPanel(type_key), None
        if fields["for"]:
            has_list = await self._checks.has_list(event.organizer, list_id)
            error = "" if has_list else texts(language, "pages")["member"]["no_list"]
            return MemberPanel(type_key, error=error), None
        try:
            if panel.is_sent and (fields["code"] or fields["step"]):
                proof = self._proofs.redeem(request, event.organizer, email, fields["code"])
                return MemberPanel(type_key), proof
            if fields["email"] or fields["step"]:
                destination = self._destination(request, event, panel, values)
                self._proofs.send(request, event, [list_id], email, destination)
                return panel._replace(email=email_spellings("/email", email)[0], is_sent=True), None
        except Problem as problem:
            return panel._replace(error=_error_text(problem, language), status=problem.status), None
        return panel, None

    def _destination(
        self, request: HttpRequest, event: Event, panel: MemberPanel, values: Mapping[str, str]
    ) -> Destination:
        choice = {
            name: value[:_CHOICE_MAX_CHARS]
            for name, value in values.items()
            if _CHOICE_FIELD.fullmatch(name) and value not in ("", "0")
        }
        choice[QUANTITY_PREFIX + panel.ticket_type] = "1"
        choice["member_type"] = panel.ticket_type
        choice["lang"] = self._pages.text_language(request)
        path = f"/e/{event.id}" if is_framed(request) else quote(request.scope["path"])
        return Destination(path, choice, self._pages.mail_locale(request, event))

    async def _allowances(
        self, event_by_type: Mapping[str, Event], email: str, *, is_booking: bool
    ) -> dict[str, int]:
        """Return `MemberCheck.allowances`. A booking's dates are checked only when they are ordered."""
        allowances = {}
        for type_key, event in event_by_type.items():
            terms = _terms(event, type_key)
            if is_booking:
                memberships = (await self._checks.match_today(event, terms.list_id, email)).memberships
            else:
                memberships = (await self._checks.memberships(event, email, [type_key]))[terms.list_id]
            if memberships:
                allowances[type_key] = memberships * terms.per_member
        return allowances

    def _remembered(self, request: HttpRequest, organizer: str) -> ProvenAddress | None:
        if is_framed(request):
            return None
        return self._tokens.read(organizer, _cookie_value(request, organizer))

    def _cookie(self, organizer: str, token: str, days: int) -> tuple[bytes, bytes]:
        cookie = f"{_COOKIE_PREFIX}{organizer}={token}; Path=/; Max-Age={days * limits.DAY_MS // 1000}"
        secure = "; Secure" if self._settings.current.base_url.startswith("https:") else ""
        return b"set-cookie", f"{cookie}; HttpOnly; SameSite=Lax{secure}".encode()


def _cookie_value(request: HttpRequest, organizer: str) -> str:
    return cookies_of(request.headers).get(_COOKIE_PREFIX + organizer, "")


def _events_by_member_type(events: Sequence[Event]) -> dict[str, Event]:
    """Map the key of each ticket type that requires a list to the first event in which it does."""
    event_by_type: dict[str, Event] = {}
    for event in events:
        for ticket_type in event.spec.ticket_types:
            if ticket_type.membership is not None:
                event_by_type.setdefault(ticket_type.key, event)
    return event_by_type


def _terms(event: Event, type_key: str) -> MembershipTerms:
    terms = event.spec.membership_terms(type_key)
    assert terms is not None, "only ticket types with a list are checked"
    return terms


def _error_text(problem: Problem, language: str) -> str:
    if problem.errors:
        return form_error(problem.errors[0], language)
    text = problem_text(problem.code, language)
    return f"{text.title}. {text.detail}"
