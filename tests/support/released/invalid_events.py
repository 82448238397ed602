"""Submits invalid event definitions, so that a release's refusals are recorded for replay (see
`rules_replay.py`).

Each definition breaks one validation rule, because a decision reports only the first error. `addon_to=()`
makes a ticket type an add-on to any ticket, and `pass_terms` make it a multi-visit pass.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from tests.support.domain.partition import NOW_MS, Partition, event_spec, make_ticket_type, text
from tests.support.draws import draw_spec
from veltrix.domain import commands, limits
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    CheckInList,
    CodeBatch,
    Day,
    EventSpec,
    Form,
    Holds,
    PassTerms,
    PaymentTerms,
    PoolSpec,
    ProgrammeItem,
    Question,
    QuestionKind,
    QuestionScope,
    SeriesMembership,
    TaxPart,
    Text,
    UnpaidLimit,
    Window,
)
from veltrix.domain.values import replace

Changes = dict[str, Any]
"""Fields that override those of a valid event."""
TITLE = text("Title")
LONG = "x" * (limits.TEXT_MAX_CHARS + 1)
SERIES = SeriesMembership("series-1")
PASS = PassTerms(visits=5, months=12, visit_ticket_type="std")
CODE = AccessCode("hash")
DAY = Day("day-1", "2027-05-01T10:00", "2027-05-01T18:00")
POOLS = (PoolSpec("main", capacity=10), PoolSpec("side", capacity=10))


def invalid_creations(partition: Partition) -> None:
    specs = [
        event_spec(**changes)
        for part in (_texts_and_times, _tickets, _forms, _admission)
        for changes in part()
    ]
    refuse_creations(partition, [*specs, *_draws()])


def refuse_creations(partition: Partition, specs: list[EventSpec]) -> None:
    for number, spec in enumerate(specs):
        decision = partition.submit(
            commands.CreateEvent(replace(spec, slug=f"event-{number}"), "key_hash")
        ).decision
        assert decision.refusal == "invalid_change", spec


def invalid_changes(partition: Partition) -> None:
    """Submit invalid changes to a published event, then remove a pool from a draft, which is allowed."""
    spec = event_spec(pools=POOLS, form=Form(version=2), **_second_ticket_type())
    event = partition.create(spec)
    for changes in (
        {"form": Form(version=1)},  # an older version
        # New questions without a new version.
        {"form": Form(version=2, min_version=1, questions=(Question("diet", TITLE),))},
        _second_ticket_type(addon_to=()),
        _second_ticket_type(currency="CHF"),
        _second_ticket_type(pass_terms=PASS),
    ):
        assert partition.submit(
            commands.ChangeEvent(replace(spec, **changes), if_version=2), event
        ).decision.refusal
    draft = partition.create(replace(spec, slug="draft"), opened=False)
    partition.submit(
        commands.ChangeEvent(event_spec(slug="draft", form=Form(version=2)), if_version=1), draft
    )


def _second_ticket_type(**fields: Any) -> Changes:
    """Give the event a valid ticket type "std", and a ticket type "other" with these fields."""
    return {"ticket_types": (make_ticket_type("std"), make_ticket_type("other", **fields))}


def _too_many(limit: int) -> list[str]:
    """Return one more distinct key than the limit allows."""
    return [f"k{number}" for number in range(limit + 1)]


def _texts_and_times() -> Iterator[Changes]:
    yield {"title": Text("en", {})}  # no text in the default language
    yield {"title": Text("en-k0", {f"en-{key}": "Title" for key in _too_many(limits.LANGUAGES_MAX)})}
    yield {"title": Text("?", {"?": "Title"})}  # not a language code
    yield {"languages": ("?",)}
    yield {"join_url": "http://example.org"}  # not HTTPS
    yield {"time_zone": "localtime"}
    yield {"starts_local": "1960-05-01T10:00"}  # too far in the past
    yield {"ends_local": DAY.starts_local}  # does not end after its start
    yield {"windows": (Window(opens_ms=-1),)}
    yield {"windows": (Window(opens_ms=NOW_MS, closes_ms=NOW_MS),)}
    yield {"days": tuple(replace(DAY, key=key) for key in _too_many(limits.EVENT_DAYS_MAX))}
    yield {"days": (DAY, DAY)}  # a duplicate key
    yield {"days": (DAY,), "series": SERIES}  # an event of a series cannot have days
    yield {"days": (DAY, replace(DAY, key="day-2"))}  # overlapping days
    yield {"days": (DAY, Day("day-2", "2027-05-01T08:00", DAY.starts_local))}  # out of order
    yield {"days": (replace(DAY, cancelled=True),)}  # no day is left
    # Reminders, in hours before the start: too many, a duplicate, too late and too early.
    for hours in (range(1, limits.REMINDERS_MAX + 2), [1, 1], [0], [limits.REMINDER_MAX_H + 1]):
        yield {"reminders": tuple(hours)}
    item = ProgrammeItem("10:00", TITLE)
    yield {"programme": (item,) * (limits.PROGRAMME_MAX + 1)}
    for fields in ({"time": "24:00"}, {"day": 0}, {"title": text("")}, {"details": text(LONG)}):
        yield {"programme": (replace(item, **fields),)}


def _tickets() -> Iterator[Changes]:
    yield {"ticket_types": (make_ticket_type("std", addon_to=()),)}  # nothing but add-ons
    # An add-on cannot be a pass, need approval, or let buyers choose the price.
    yield _second_ticket_type(addon_to=(), pass_terms=PASS)
    yield _second_ticket_type(addon_to=(), needs_approval=True)
    yield _second_ticket_type(addon_to=(), minimum_minor=0)
    yield _second_ticket_type(needs_approval=True) | {"series": SERIES}  # no approval in a series
    yield _second_ticket_type(group="meals")  # only add-ons form groups
    yield _second_ticket_type(after="other")  # a price step that follows itself
    yield _second_ticket_type(after="unknown")
    yield _second_ticket_type(minimum_minor=1)  # a minimum above the default price
    yield _second_ticket_type(worth_minor=-1)
    yield _second_ticket_type(tax_parts=(TaxPart(TITLE, price_minor=0, rate_bp=10_001),))  # over 100% tax
    yield {"payment": PaymentTerms(at_door=True), "holds": Holds(ttl_s=600)}  # mutually exclusive
    for fields in ({"ends_days": -1}, {"instructions": text("")}):
        yield {
            "payment": PaymentTerms(
                transfer=BankTransfer("Acme", "DE89370400440532013000", days=14, **fields)
            )
        }


def _forms() -> Iterator[Changes]:
    yield {"form": Form(questions=tuple(Question(key, TITLE) for key in _too_many(limits.QUESTIONS_MAX)))}
    all_choices = ({}, {"": TITLE}, {"vegan": text("")}, dict.fromkeys(_too_many(limits.CHOICES_MAX), TITLE))
    for fields in (
        {"kind": QuestionKind.PERMISSION, "required": True},  # a permission must be voluntary
        *({"kind": QuestionKind.CHOICE, "choices": choices} for choices in all_choices),
        {"asked_with": ("std",)},  # only a question per ticket can depend on the ticket type
        {"asked_with": ("std", "unknown"), "scope": QuestionScope.TICKET},
    ):
        yield {"form": Form(questions=(Question("diet", TITLE, **fields),))}


def _admission() -> Iterator[Changes]:
    yield {"tickets_per_person": 0}
    yield {"unpaid_limit": UnpaidLimit(network_percent=101)}
    yield {"holds": Holds(limits.HOLD_TTL_MIN_S - 1)}
    yield {"approval_days": 0}
    yield {"needs_approval": True, "series": SERIES}
    yield {"invited_only": True, "series": SERIES}
    yield {"access_codes": (replace(CODE, label=LONG),)}
    yield {"code_batches": (CodeBatch("press", count=0, effect=CODE),)}
    for effect in (replace(CODE, label=LONG), replace(CODE, ticket_types=("unknown",))):
        yield {"code_batches": (CodeBatch("press", count=1, effect=effect),)}
    for keys in (_too_many(limits.ACCESS_CODES_MAX), ["twice"] * 2):
        yield {"access_codes": tuple(map(AccessCode, keys))}
    for keys in (_too_many(limits.CODE_BATCHES_MAX), ["twice"] * 2, ["?"]):
        yield {"code_batches": tuple(CodeBatch(key, count=1, effect=CODE) for key in keys)}
    for keys in (_too_many(limits.CHECK_IN_LISTS_MAX), ["twice"] * 2, ["?"]):
        yield {"check_in_lists": tuple(CheckInList(key, TITLE) for key in keys)}


def _draws() -> Iterator[EventSpec]:
    """Yield events whose settings conflict with their draw (ticket lottery)."""
    yield draw_spec(starts_local="2027-01-01T10:00")
    yield draw_spec(needs_approval=True)
    yield draw_spec(invited_only=True)
    yield draw_spec(series=SERIES)
    yield draw_spec(
        pools=POOLS,
        ticket_types=(make_ticket_type("early", "main", "side"), make_ticket_type("std", after="early")),
    )
