"""The pages that explain a draw for tickets, and let the visitor's browser verify its result.

The server first publishes the hash of a secret, the commitment. When the draw closes, it publishes the list
of entries (the orders that take part). The entries are then ranked using the secret and a later random value
from drand, a public beacon that emits one value per numbered round. Finally the secret is revealed.

`DrawProof` holds what has been published so far, and the page's script recomputes the draw from it. An
entrant's own page also checks that their entry is on the list.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from typing import Any, Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.domain.draws import protocol
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.features.events.draw_files import draw_proof
from veltrix.features.events.draw_proof import DrawProof
from veltrix.features.events.draw_weaknesses import Weakness, weaknesses_of
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import texts
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import LINK_ERRORS, html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.pages.site.common.draw_view import followed_draw
from veltrix.pages.site.common.page_cache import RenderedPage
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.event.event_views import EventViews
from veltrix.ports.queries import Queries

_ROUND_URL: Final = "https://api.drand.sh/{chain}/public/{round}"
"""The link to a beacon round.

It avoids the configured relays, so that visitors need not trust the operator.
"""

_Words = Mapping[str, Any]


class Step(NamedTuple):
    """A verification step of the page's script, with its texts for success (`claim`) and `failure`."""

    name: str
    claim: str
    detail: str
    failure: str


@dataclass(frozen=True, slots=True)
class DrawView:
    """The view model of the verification page."""

    event_title: str
    back: str
    """The path of the page to return to."""
    proof_path: str
    list_path: str
    results_path: str
    proof_json: str
    round_url: str
    is_revealed: bool
    """Whether everything that is needed to verify the draw has been published."""
    is_unlisted: bool
    """Whether the visitor's entry is missing from the final list of participants."""
    entry: str
    """The id of the visitor's entry, if it is on the list of participants."""
    place: int | None
    """The rank that the visitor's entry drew."""
    outcome: str
    """The published outcome of the visitor's entry, or empty."""
    removals: str
    """A sentence on how many entries were withdrawn, cancelled, erased or changed before the draw closed."""
    explanation: list[str]
    steps: list[Step]
    caveats: list[str]
    numbers: list[tuple[str, str]]
    """The proof's values, as (label, value)."""


class DrawPages:
    def __init__(
        self,
        queries: Queries,
        pages: Pages,
        views: EventViews,
        registrations: RegistrationOperations,
        settings: LiveSettings,
    ) -> None:
        self._queries = queries
        self._pages = pages
        self._views = views
        self._registrations = registrations
        self._settings = settings

    @html_page("GET", "/e/{organizer}/{slug}/draw", "drawPage", Audience.EVERYBODY)
    async def public_page(self, request: HttpRequest) -> HttpResponse:
        event = (await self._views.public_event(request)).event

        async def render() -> RenderedPage:
            request.use_event_languages(event.spec)
            return RenderedPage(await self._render(request, event, f"/e/{event.id}", None))

        return await self._pages.cache.respond(
            request, render, fresh_s=limits.EVENT_PAGE_FRESH_S, sources=event
        )

    @html_page("GET", "/r/{link}/draw", "drawCheckPage", Audience.HOLDER, *LINK_ERRORS)
    async def entry_page(self, request: HttpRequest) -> HttpResponse:
        access = await self._registrations.resolve_for_page(request)
        # Bypass the event cache, whose copy may be from before the draw's secret was revealed.
        view = await self._queries.event(access.registration.event)
        if view is None:
            raise Problem("unknown_event")
        return await self._render(request, view.event, f"/r/{access.link}", access.registration)

    async def _render(
        self, request: HttpRequest, event: Event, back: str, registration: Registration | None
    ) -> HttpResponse:
        await self._pages.load_event_branding(request, event)
        fmt = self._pages.formatter(request)
        proof = draw_proof(event, fmt.now_ms, self._settings.current.beacon_public_key)
        words = texts(fmt.language, "draw_check")
        draw = _view(event, proof, registration, back, words, fmt)
        # While the draw is pending, a script compares this state with the API to notice its progress.
        followed = followed_draw(event, fmt.now_ms)
        return self._pages.page(request, "draw_check.html", draw=draw, words=words, followed=followed)


def _view(
    event: Event,
    proof: DrawProof,
    registration: Registration | None,
    back: str,
    words: _Words,
    fmt: Formatter,
) -> DrawView:
    # `registration.entry` is unset for an order that takes no part in the draw.
    own_entry = (registration.entry or None) if registration else None
    entry_id = protocol.entry_id(registration.id) if registration and own_entry and own_entry.listed else ""
    proof_path = f"/v1/events/{event.id}/draw"
    weaknesses = _weaknesses(proof)
    # A weakness is a reason to trust the draw less, such as a missing beacon value.
    caveats = [words["weaknesses"][weakness] for weakness in weaknesses]
    is_from_drand = proof.signature is not None and "test_beacon" not in weaknesses
    # Version 1 of the protocol proves only the drawn order, not who won.
    proves_winners = proof.protocol != protocol.VERSION_1
    is_revealed = (proof.results_hash if proves_winners else proof.secret) is not None
    if is_revealed:
        caveats.append(words["limit" if proves_winners else "limit_of_order"])
    # Select the text keys of the explanation's sentences.
    list_key, limitation_key = ("fixed", "proved") if proves_winners else ("listed", "limit")
    if proof.given_up_at:
        source_key = "given_up"
    elif proof.chain_hash:
        source_key = "beacon"
    else:
        source_key = "no_beacon"
    sentence_keys = (
        "sealed",
        list_key,
        source_key,
        "both" if source_key == "beacon" else "alone",  # the secret decides with the beacon, or alone
        limitation_key,
    )
    return DrawView(
        event_title=event.spec.title.best(fmt.language),
        back=back,
        proof_path=proof_path,
        list_path="" if proof.list_hash is None else f"{proof_path}/entries",
        results_path="" if proof.results_hash is None else f"{proof_path}/results",
        proof_json=msgspec.json.encode(proof).decode(),
        round_url=_ROUND_URL.format(chain=proof.chain_hash, round=proof.round) if is_from_drand else "",
        is_revealed=is_revealed,
        is_unlisted=own_entry is not None and not own_entry.listed and proof.list_hash is not None,
        entry=entry_id,
        place=own_entry.place if own_entry and entry_id else None,
        outcome=(own_entry and own_entry.published_outcome) or "",
        removals=words["steps"]["removals"].format(**proof.removals) if proof.removals else "",
        explanation=[words["explanation"][sentence] for sentence in sentence_keys],
        steps=_steps(event, proof, weaknesses, words, fmt, has_entry=bool(entry_id)),
        caveats=caveats,
        numbers=_proof_values(proof, entry_id, words["labels"]),
    )


def _weaknesses(proof: DrawProof) -> list[Weakness]:
    """List the proof's weaknesses on the server, so that they show without JavaScript.

    A missing beacon is omitted until the secret is revealed, because the explanation mentions it.
    """
    weaknesses = weaknesses_of(proof, is_test=proof.public_key not in (None, protocol.QUICKNET.public_key))
    return [weakness for weakness in weaknesses if proof.secret or weakness is not Weakness.NO_BEACON]


def _steps(
    event: Event,
    proof: DrawProof,
    weaknesses: list[Weakness],
    words: _Words,
    fmt: Formatter,
    *,
    has_entry: bool,
) -> list[Step]:
    """Return the texts for the checks of secret, list and beacon; empty until the draw has closed.

    `proof.signature` is the beacon's value. `proof.given_up_at` is set if the draw stopped waiting for it.
    """
    if proof.closed_at is None or proof.entries is None:
        return []
    step_texts = words["steps"]
    zone = event.spec.time_zone
    closing_time = f"{fmt.day(proof.closed_at, zone)}, {fmt.time(proof.closed_at, zone)}"
    entry_count_text = step_texts["entries"].format(count=fmt.count(proof.entries))
    if proof.round is None or proof.signature is None:
        beacon_texts = step_texts["given_up" if proof.given_up_at else "no_beacon"], step_texts["alone"]
    else:
        source = step_texts["from_test" if "test_beacon" in weaknesses else "from_drand"]
        claim = step_texts["beacon_first" if Weakness.PUBLISHED_LATE in weaknesses else "beacon"]
        beacon_texts = claim, source.format(time=fmt.time(protocol.round_time_ms(proof.round), zone))
    list_key = "own_entry" if has_entry else "list"
    return [
        Step("secret", step_texts["secret"], step_texts["sealed"], step_texts["secret_failed"]),
        Step(
            "list",
            step_texts[list_key],
            f"{closing_time} · {entry_count_text}",
            step_texts[f"{list_key}_failed"],
        ),
        Step("beacon", *beacon_texts, step_texts["beacon_failed"]),
    ]


def _proof_values(proof: DrawProof, entry_id: str, labels: _Words) -> list[tuple[str, str]]:
    """Return the proof's labelled values in full, because a forger could match a shortened one."""
    values = {
        "entry": entry_id and f"{protocol.short_entry(entry_id)} ({entry_id})",
        "commitment": proof.commitment,
        "list_hash": proof.list_hash,
        "published_at": proof.published_at,
        "round": proof.round,
        "randomness": proof.signature and sha256(bytes.fromhex(proof.signature)).hexdigest(),
        "secret": proof.secret,
        "results_hash": proof.results_hash,
    }
    return [(labels[name], str(value)) for name, value in values.items() if value]
