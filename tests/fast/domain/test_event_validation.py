"""Tests of event validation, with one example for each validation error (`Fault`).

`check_spec` validates an event's settings (`EventSpec`), and `check_change` an edit of them. `recorded`
formats a fault as it is stored. Odd values such as 51 or 2161 are one beyond a limit in `limits`. A pool is a
shared capacity, and a draw a ticket lottery.
"""

from __future__ import annotations

import ast
import errno
import inspect
import sys
from collections.abc import Callable
from typing import Any

import pytest

from tests.support.domain.partition import event_spec, make_ticket_type, text
from tests.support.wire.examples import SPEC
from veltrix.domain import limits
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    CheckInList,
    CodeBatch,
    Day,
    Discount,
    DiscountKind,
    Draw,
    Event,
    EventSpec,
    Form,
    Holds,
    MembershipTerms,
    OnlinePayment,
    PassTerms,
    PaymentTerms,
    PoolSpec,
    Question,
    QuestionKind,
    QuestionScope,
    RefundStep,
    SeriesMembership,
    TaxPart,
    Text,
    UnpaidLimit,
    Waitlist,
    Window,
)
from veltrix.domain.events.programme import EntryHours, ProgrammeItem, SlotRow
from veltrix.domain.events.questions import Condition
from veltrix.domain.events.terms import QuantityDiscount
from veltrix.domain.validation import changes as change_validation
from veltrix.domain.validation import event as validation
from veltrix.domain.validation.changes import check_change
from veltrix.domain.validation.event import (
    Fault,
    check_booked_slots,
    check_entered_draw,
    check_sold_days,
    check_spec,
)
from veltrix.domain.validation.recorded_faults import recorded
from veltrix.domain.values import replace

VALID_SPEC = event_spec(form=Form(version=2, min_version=1, questions=(Question("meal", text("Meal")),)))
TOO_LONG_TEXT = "x" * (limits.TEXT_MAX_CHARS + 1)
POOL = VALID_SPEC.pools[0]
STD = VALID_SPEC.ticket_types[0]
CHOICE = Question("size", text("Size"), QuestionKind.CHOICE, choices={"xl": text("XL")})
YEAR_10000_MS = 253_402_300_800_000


def ticket_type_changes(**changes: Any) -> dict[str, Any]:
    """Return spec overrides that change the ticket type."""
    return {"ticket_types": (replace(STD, **changes),)}


def form_changes(*questions: Question, **changes: Any) -> dict[str, Any]:
    """Return spec overrides that change the registration form."""
    return {"form": replace(VALID_SPEC.form, questions=questions or VALID_SPEC.form.questions, **changes)}


YES_NO_QUESTION = Question("a", VALID_SPEC.title, QuestionKind.YES_NO)
DEPENDENT_QUESTION = Question("b", VALID_SPEC.title, only_if=Condition("a", ("true",)))

# (overrides of VALID_SPEC, the faulty field, part of the fault's text or code)
INVALID_CASES: list[tuple[dict[str, Any], str, str]] = [
    (form_changes(DEPENDENT_QUESTION, YES_NO_QUESTION), "form.questions.b.only_if", "condition_answer"),
    (
        form_changes(YES_NO_QUESTION, replace(DEPENDENT_QUESTION, scope=QuestionScope.TICKET)),
        "form.questions.b.only_if",
        "condition_scope",
    ),
    (
        form_changes(replace(YES_NO_QUESTION, allow_later=True)),
        "form.questions.a.allow_later",
        "option_of_kind",
    ),
    (form_changes(replace(YES_NO_QUESTION, min_age=8)), "form.questions.a.min_age", "option_of_kind"),
    (
        form_changes(replace(YES_NO_QUESTION, kind=QuestionKind.NUMBER, minimum=2, maximum=1)),
        "form.questions.a.maximum",
        "limits_reversed",
    ),
    ({"slug": ""}, "slug", "is no slug"),
    ({"slug": "Conf"}, "slug", "is no slug"),
    ({"slug": "conf\n"}, "slug", "is no slug"),
    ({"slug": "-conf"}, "slug", "is no slug"),
    ({"slug": "c" * 65}, "slug", "is no slug"),
    ({"title": Text("en", {})}, "title", "is empty"),
    ({"languages": ("en", "no tag")}, "languages", "is no language tag"),
    ({"title": Text("de", {"en": "Conference"})}, "title.default", "has no text"),
    ({"title": Text("en", {"en": " \t"})}, "title.values.en", "is blank"),
    ({"title": Text("en", {"en": TOO_LONG_TEXT})}, "title.values.en", "has 201 characters"),
    ({"title": Text("english!", {"english!": "x"})}, "title.values", "is no language tag"),
    ({"title": Text("en", {f"en-{n}": "x" for n in range(31)} | {"en": "x"})}, "title", "has 32 languages"),
    ({"description": Text("en", {"en": ""})}, "description.values.en", "is blank"),
    ({"description": text("x" * 10_001)}, "description.values.en", "has 10001 characters"),
    ({"venue": Text("en", {"en": ""})}, "venue.values.en", "is blank"),
    ({"time_zone": "Europe/Atlantis"}, "time_zone", "is unknown"),
    ({"time_zone": ""}, "time_zone", "is unknown"),
    ({"time_zone": "../../etc/passwd"}, "time_zone", "is unknown"),
    ({"time_zone": "a\0b"}, "time_zone", "is unknown"),
    ({"time_zone": "x" * 5_000}, "time_zone", "is unknown"),
    ({"time_zone": "localtime"}, "time_zone", "is unknown"),
    ({"time_zone": "right/Europe/Berlin"}, "time_zone", "is unknown"),
    ({"starts_local": "2027-02-30T10:00"}, "starts_local", "is no local time"),
    ({"starts_local": "2027-05-01 10:00"}, "starts_local", "is no local time"),
    ({"starts_local": "2027-05-01T10:00Z"}, "starts_local", "is no local time"),
    ({"starts_local": "٢٠٢٧-05-01T10:00"}, "starts_local", "is no local time"),
    ({"starts_local": "1969-12-31T10:00"}, "starts_local", "is out of range"),
    ({"starts_local": "0001-01-01T00:00"}, "starts_local", "is no local time"),
    ({"ends_local": "9999-12-31T23:59:59", "time_zone": "Etc/GMT+12"}, "ends_local", "is no local time"),
    ({"ends_local": "tomorrow"}, "ends_local", "is no local time"),
    ({"ends_local": "2027-05-01T10:00"}, "ends_local", "is not after the start"),
    ({"windows": (Window(),) * 21}, "windows", "has 21 entries"),
    ({"windows": (Window(), Window(opens_ms=10, closes_ms=10))}, "windows.1", "closes before it opens"),
    ({"windows": (Window(-1, closes_ms=None),)}, "windows.0", "is out of range"),
    ({"windows": (Window(opens_ms=None, closes_ms=YEAR_10000_MS),)}, "windows.0", "is out of range"),
    ({"pools": (POOL, *(PoolSpec(f"p{n}", 1) for n in range(50)))}, "pools", "has 51 entries"),
    ({"pools": (POOL, POOL)}, "pools", "has a key twice"),
    ({"pools": (POOL, PoolSpec("Main", capacity=1))}, "pools", "is no key"),
    ({"pools": (PoolSpec("main", -1),)}, "pools.main.capacity", "is -1"),
    ({"pools": (PoolSpec("main", capacity=10_000_001),)}, "pools.main.capacity", "is 10000001"),
    ({"ticket_types": ()}, "categories", "has 0 entries"),
    ({"ticket_types": tuple(make_ticket_type(f"c{n}") for n in range(51))}, "categories", "has 51 entries"),
    ({"ticket_types": (STD, STD)}, "categories", "has a key twice"),
    (ticket_type_changes(key="Std"), "categories", "is no key"),
    (ticket_type_changes(title=text("")), "categories.std.title.values.en", "is blank"),
    (ticket_type_changes(pools=()), "categories.std.pools", "names 0"),
    (ticket_type_changes(pools=("main", "main")), "categories.std.pools", "names a pool twice"),
    (ticket_type_changes(pools=("side",)), "categories.std.pools", "is no pool of this event"),
    (ticket_type_changes(price_minor=-1), "categories.std.price_minor", "is -1"),
    (ticket_type_changes(price_minor=10**12 + 1), "categories.std.price_minor", "is 1000000000001"),
    (ticket_type_changes(currency="eur"), "categories.std.currency", "is no code"),
    (ticket_type_changes(currency="EURO"), "categories.std.currency", "is no code"),
    (
        ticket_type_changes(window=Window(opens_ms=2, closes_ms=1)),
        "categories.std.window",
        "closes before it opens",
    ),
    (form_changes(min_version=0), "form.min_version", "is 0"),
    (form_changes(min_version=3), "form.min_version", "is 3"),
    (form_changes(*(Question(f"q{n}", text("x")) for n in range(51))), "form.questions", "has 51"),
    (
        form_changes(Question("photos", text("Photos"), QuestionKind.PERMISSION, required=True)),
        "form.questions.photos.required",
        "is true",
    ),
    (form_changes(CHOICE, CHOICE), "form.questions", "has a key twice"),
    (form_changes(replace(CHOICE, key="A b")), "form.questions", "is no key"),
    (form_changes(replace(CHOICE, label=text(" "))), "form.questions.size.label.values.en", "is blank"),
    (form_changes(replace(CHOICE, choices={})), "form.questions.size.choices", "do not fit the kind"),
    (
        form_changes(replace(CHOICE, kind=QuestionKind.TEXT)),
        "form.questions.size.choices",
        "do not fit the kind",
    ),
    (
        form_changes(replace(CHOICE, choices={str(n): text("x") for n in range(51)})),
        "form.questions.size.choices",
        "has 51",
    ),
    (form_changes(replace(CHOICE, choices={"": text("x")})), "form.questions.size.choices", "is no key"),
    (
        form_changes(replace(CHOICE, choices={"x" * 65: text("x")})),
        "form.questions.size.choices",
        "is no key",
    ),
    (
        form_changes(replace(CHOICE, choices={"xl": text("")})),
        "form.questions.size.choices.xl.values.en",
        "is blank",
    ),
    ({"tickets_per_registration": 0}, "seats_per_registration", "is 0"),
    ({"tickets_per_registration": 51}, "seats_per_registration", "is 51"),
    ({"tickets_per_person": 0}, "seats_per_person", "is 0"),
    ({"reminders": (1, 2, 3, 4, 5, 6)}, "reminders", "has 6 entries"),
    ({"reminders": (24, 24)}, "reminders", "has a number twice"),
    ({"reminders": (24, 0)}, "reminders", "has 0"),
    ({"reminders": (2161,)}, "reminders", "has 2161"),
    ({"waitlist": Waitlist(0)}, "waitlist.size", "is 0"),
    ({"waitlist": Waitlist(200_001)}, "waitlist.size", "is 200001"),
    ({"holds": Holds(9)}, "holds.ttl_s", "is 9"),
    ({"holds": Holds(90 * 24 * 3600 + 1)}, "holds.ttl_s", "is 7776001"),
    ({"access_codes": tuple(AccessCode(str(n)) for n in range(1_001))}, "access_codes", "has 1001"),
    ({"access_codes": (AccessCode("c"), AccessCode("c", "again"))}, "access_codes", "has a code twice"),
    ({"access_codes": (AccessCode("c", TOO_LONG_TEXT),)}, "access_codes.0.label", "has 201 characters"),
    ({"access_codes": (AccessCode("c", uses=0),)}, "access_codes.0.uses", "is 0"),
    (
        {"access_codes": (AccessCode("b"), AccessCode("c", ticket_types=("vip",)))},
        "access_codes.1.categories",
        "is no category",
    ),
]
DINNER = make_ticket_type("dinner", addon_to=("std",))
BATCH = CodeBatch("press", count=10, effect=AccessCode("", uses=1))
TRANSFER = BankTransfer("Conference Ltd", "DE02120300000000202051", days=14, remind_days=3)


def bank_transfer_changes(**changes: Any) -> dict[str, Any]:
    """Return spec overrides that enable bank transfers with these settings."""
    return {"payment": PaymentTerms(transfer=replace(TRANSFER, **changes))}


DRAW = Draw(VALID_SPEC.starts_ms() - 1)
EARLY_BIRD_SETTINGS = {
    "pools": (POOL, PoolSpec("early", capacity=2)),
    "ticket_types": (make_ticket_type("early", "main", "early"), make_ticket_type("std", after="early")),
}
INVALID_CASES += [
    ({"draw": replace(DRAW, payment_days=0)}, "draw.payment_days", "0"),
    ({"draw": Draw(VALID_SPEC.starts_ms())}, "draw.closes_ms", "draw_after_start"),
    ({"draw": DRAW, "needs_approval": True}, "draw", "draw_with_approval"),
    ({"draw": DRAW, "invited_only": True}, "draw", "draw_invited_only"),
    ({"draw": DRAW, "series": SeriesMembership("srs_1")}, "draw", "draw_in_series"),
    ({"draw": DRAW, **EARLY_BIRD_SETTINGS}, "draw", "draw_price_steps"),
    (ticket_type_changes(addon_to=()), "categories", "are all add-ons"),
    (
        {"ticket_types": (STD, replace(DINNER, membership=MembershipTerms("club")))},
        "categories.dinner.membership",
        "membership_of_addon",
    ),
    (
        ticket_type_changes(membership=MembershipTerms("club", per_member=0)),
        "categories.std.membership.per_member",
        "0",
    ),
    (
        ticket_type_changes(entry_hours=EntryHours("6pm", "22:00")),
        "categories.std.entry_hours.from",
        "no_clock",
    ),
    ({"approval_days": 0}, "approval_days", "0"),
    ({"needs_approval": True, "series": SeriesMembership("srs_1")}, "needs_approval", "series"),
    (
        ticket_type_changes(needs_approval=True) | {"series": SeriesMembership("srs_1")},
        "categories.std.needs_approval",
        "series",
    ),
    (
        {"ticket_types": (STD, replace(DINNER, needs_approval=True))},
        "categories.dinner.needs_approval",
        "addon",
    ),
    (
        {
            "ticket_types": (
                STD,
                replace(DINNER, pass_terms=PassTerms(visits=10, months=12, visit_ticket_type="std")),
            )
        },
        "categories.dinner.card",
        "no_card_addon",
    ),
    (
        ticket_type_changes(pass_terms=PassTerms(visits=0, months=12, visit_ticket_type="std")),
        "categories.std.card.visits",
        "0",
    ),
    (
        ticket_type_changes(pass_terms=PassTerms(visits=10, months=61, visit_ticket_type="std")),
        "categories.std.card.months",
        "61",
    ),
    (
        ticket_type_changes(pass_terms=PassTerms(visits=10, months=12, visit_ticket_type="A B")),
        "categories.std.card.ticket",
        "A B",
    ),
    (
        {"ticket_types": (STD, DINNER, replace(DINNER, key="wine", addon_to=("dinner",)))},
        "categories.wine.addon_to",
        "is not a ticket",
    ),
    (ticket_type_changes(group="one"), "categories.std.group", "is for add-ons only"),
    (
        {"ticket_types": (STD, replace(DINNER, group="One"))},
        "categories.dinner.group",
        "is not a key",
    ),
    (ticket_type_changes(after="std"), "categories.std.after", "is not another ticket"),
    (ticket_type_changes(minimum_minor=-1), "categories.std.minimum_minor", "minimum_above_price"),
    (
        {"ticket_types": (STD, replace(DINNER, minimum_minor=0))},
        "categories.dinner.minimum_minor",
        "minimum_of_addon",
    ),
    (ticket_type_changes(tax_bp=10_001), "categories.std.tax_bp", "is 10001"),
    (
        ticket_type_changes(
            price_minor=100,
            tax_parts=(TaxPart(text("food"), price_minor=60), TaxPart(text("drinks"), price_minor=41)),
        ),
        "categories.std.tax_parts.1.amount_minor",
        "is 41",
    ),
    (
        ticket_type_changes(tax_parts=(TaxPart(text("food"), price_minor=0, rate_bp=-1),)),
        "categories.std.tax_parts.0.rate_bp",
        "is -1",
    ),
    (
        ticket_type_changes(tax_parts=(TaxPart(text("a"), price_minor=0),) * 6),
        "categories.std.tax_parts",
        "6",
    ),
    (ticket_type_changes(worth_minor=-1), "categories.std.worth_minor", "is -1"),
    (ticket_type_changes(summary=text(" ")), "categories.std.summary.values.en", "is blank"),
    (
        form_changes(Question("meal", text("Meal"), asked_with=("std",))),
        "form.questions.meal.asked_with",
        "is for questions about a seat",
    ),
    (
        form_changes(Question("meal", text("Meal"), scope=QuestionScope.TICKET, asked_with=("vip",))),
        "form.questions.meal.asked_with",
        "is not a category",
    ),
    (
        {"code_batches": tuple(replace(BATCH, batch=f"b{n}") for n in range(51))},
        "code_batches",
        "has 51 entries",
    ),
    ({"code_batches": (BATCH, BATCH)}, "code_batches", "has a key twice"),
    ({"code_batches": (replace(BATCH, batch="Press"),)}, "code_batches", "is not a key"),
    ({"code_batches": (replace(BATCH, count=0),)}, "code_batches.press.count", "is 0"),
    ({"code_batches": (replace(BATCH, count=20_001),)}, "code_batches.press.count", "is 20001"),
    (
        {"code_batches": (replace(BATCH, effect=AccessCode("", TOO_LONG_TEXT)),)},
        "code_batches.press.label",
        "is too long",
    ),
    (
        {"code_batches": (replace(BATCH, effect=AccessCode("", ticket_types=("vip",))),)},
        "code_batches.press.categories",
        "is not a category",
    ),
    (
        {"access_codes": (AccessCode("c", valid=Window(opens_ms=2, closes_ms=1)),)},
        "access_codes.0.valid",
        "closes before it opens",
    ),
    (
        {"access_codes": (AccessCode("c", discount=Discount(DiscountKind.PERCENT, value=10_001)),)},
        "access_codes.0.discount.value",
        "is 10001",
    ),
    ({"payment": PaymentTerms(at_door=True), "holds": Holds(60)}, "holds", "do not go with 'payment'"),
    (
        {
            "payment": PaymentTerms(at_door=True),
            "ticket_types": (
                replace(STD, price_minor=1),
                make_ticket_type("vip", price_minor=1, currency="CHF"),
            ),
        },
        "payment",
        "needs one currency",
    ),
    ({"payment": PaymentTerms(), **ticket_type_changes(price_minor=1)}, "payment", "offers no way to pay"),
    (bank_transfer_changes(account_holder=" "), "payment.transfer.account_holder", "is empty"),
    (bank_transfer_changes(iban=TOO_LONG_TEXT), "payment.transfer.iban", "is too long"),
    (bank_transfer_changes(days=91), "payment.transfer.days", "is 91"),
    (bank_transfer_changes(remind_days=14), "payment.transfer.remind_days", "is 14"),
    (bank_transfer_changes(ends_days=91), "payment.transfer.ends_days", "transfer_ends_days"),
    ({"payment": PaymentTerms(online=OnlinePayment(4))}, "payment.online.minutes", "payment_minutes"),
    (bank_transfer_changes(instructions=text("")), "payment.transfer.instructions.values.en", "is blank"),
    ({"refund_steps": (RefundStep(hours=24, percent=0),)}, "refund_steps", "refund_step"),
]
TALK = ProgrammeItem("09:30", text("Opening"))
DAY_CHECK_IN_LIST = CheckInList("day-1", text("Day 1"), ("std",))
INVALID_CASES += [
    (
        {"check_in_lists": tuple(replace(DAY_CHECK_IN_LIST, key=f"d{n}") for n in range(51))},
        "check_in_lists",
        "has 51 entries",
    ),
    ({"programme": (TALK,) * 101}, "programme", "has 101 entries"),
    ({"programme": (replace(TALK, time="9.30"),)}, "programme.0.time", "no_clock"),
    ({"programme": (TALK, replace(TALK, day=61))}, "programme.1.day", "is 61"),
    ({"programme": (replace(TALK, details=text(" ")),)}, "programme.0.details.values.en", "is blank"),
    ({"check_in_lists": (DAY_CHECK_IN_LIST, DAY_CHECK_IN_LIST)}, "check_in_lists", "has a key twice"),
    ({"check_in_lists": (replace(DAY_CHECK_IN_LIST, key="Day 1"),)}, "check_in_lists", "is not a key"),
    (
        {"check_in_lists": (replace(DAY_CHECK_IN_LIST, title=text(" ")),)},
        "check_in_lists.day-1.title.values.en",
        "is blank",
    ),
    (
        {"check_in_lists": (replace(DAY_CHECK_IN_LIST, ticket_types=("vip",)),)},
        "check_in_lists.day-1.categories",
        "is not a category",
    ),
    ({"check_in_lists": (replace(DAY_CHECK_IN_LIST, times=-1),)}, "check_in_lists.day-1.times", "is -1"),
    (
        {"check_in_lists": (replace(DAY_CHECK_IN_LIST, window=Window(opens_ms=2, closes_ms=1)),)},
        "check_in_lists.day-1.window",
        "closes before it opens",
    ),
]


def with_slots(**changes: Any) -> dict[str, Any]:
    return {
        "programme": (
            replace(
                TALK,
                slots=replace(
                    SlotRow("day-1", minutes=1, count=2, capacity=1, ticket_types=("std",)), **changes
                ),
            ),
        )
    }


SPEC_WITH_SLOTS, SPEC_WITH_CLOSED_SLOT = (
    replace(VALID_SPEC, **with_slots()),
    replace(VALID_SPEC, **with_slots(closed=(1,))),
)
LONG_ROWS = tuple(with_slots(key=key, count=1001)["programme"][0] for key in "ab")
INVALID_CASES += [
    (with_slots(key="A b"), "programme.0.slots.key", "is not a key"),
    (with_slots() | {"check_in_lists": (DAY_CHECK_IN_LIST,)}, "programme.0.slots.key", "slot_key_taken"),
    (with_slots(closed=(3,)), "programme.0.slots.closed", "is 3"),
    (with_slots(ticket_types=("x",)), "programme.0.slots.categories", "'x'"),
    (with_slots(ticket_types=()), "programme.0.slots.categories", "slot_categories"),
    (with_slots(numbering=(1, 1)), "programme.0.slots.numbering", "slot_numbering"),
    (
        with_slots(exclusive=True, ticket_types=("dinner",)) | {"ticket_types": (STD, DINNER)},
        "programme.0.slots.exclusive",
        "slot_exclusive",
    ),
    *(
        (with_slots(count=3, offsets=offsets), "programme.0.slots.offsets", "slot_offsets")
        for offsets in ((5, 60, 90), (0, 90, 60), (0, 60, 60), (0, 60, 1440), (0, 30, 60, 90))
    ),
    (with_slots(day="x"), "programme.0.slots.day", "not_a_day"),
    (with_slots() | {"draw": DRAW}, "draw", "draw_with_slots"),
    ({"programme": LONG_ROWS}, "programme", "many_slots"),
    (ticket_type_changes(valid_days=("x",)), "categories.std.days", "not_a_day"),
    (
        {"ticket_types": (make_ticket_type("std"), make_ticket_type("x", addon_to=(), valid_days=()))},
        "categories.x.days",
        "days_of_addon",
    ),
]
SEVERAL_POOLS = tuple(PoolSpec(f"p{n}", 1) for n in range(13))


FIRST_DAY = Day("first", VALID_SPEC.starts_local, VALID_SPEC.ends_local)
SECOND_DAY = Day("second", "2027-05-02T10:00", "2027-05-02T18:00")
MANY_DAYS = tuple(replace(FIRST_DAY, key=f"d{n}", cancelled=n > 0) for n in range(limits.EVENT_DAYS_MAX + 1))
INVALID_CASES += [
    ({"join_url": "http://meet.example.org"}, "join_url", "no_join_url"),
    ({"days": MANY_DAYS}, "days", f"has {len(MANY_DAYS)} entries"),
    ({"days": (FIRST_DAY, replace(FIRST_DAY, cancelled=True))}, "days", "day_twice"),
    ({"days": (FIRST_DAY,), "series": SeriesMembership("srs_1")}, "days", "days_in_series"),
    ({"days": (replace(FIRST_DAY, key="Day 1"),)}, "days.0.key", "Day 1"),
    ({"days": (FIRST_DAY, replace(FIRST_DAY, key="second"))}, "days.1.starts_local", "day_overlap"),
    ({"days": (replace(FIRST_DAY, cancelled=True),)}, "days", "no_day_left"),
    ({"days": (FIRST_DAY, SECOND_DAY)}, "starts_local", "follows_days"),
    (
        {"quantity_discounts": (QuantityDiscount(min_tickets=2, percent=5),) * 6},
        "quantity_discounts",
        "too_many",
    ),
    (
        {"quantity_discounts": (QuantityDiscount(min_tickets=99, percent=5),)},
        "quantity_discounts.0.min_tickets",
        "discount_tickets",
    ),
    (
        {"quantity_discounts": (QuantityDiscount(min_tickets=2, percent=101),)},
        "quantity_discounts.0.percent",
        "101",
    ),
    (
        {
            "quantity_discounts": (
                QuantityDiscount(min_tickets=2, percent=5, all_tickets=False, ticket_types=("x",)),
            )
        },
        "quantity_discounts.0.categories",
        "discount_category",
    ),
    (
        {"unpaid_limit": UnpaidLimit(network_percent=0, mailbox_tickets=10)},
        "unpaid_limit.network_percent",
        "0",
    ),
    ({"unpaid_limit": UnpaidLimit(network_percent=30, mailbox_tickets=0)}, "unpaid_limit.mailbox_seats", "0"),
    ({"invited_only": True, "series": SeriesMembership("srs_1")}, "invited_only", "invited_series"),
]


@pytest.mark.parametrize(("changes", "field", "fault"), INVALID_CASES, ids=lambda value: str(value)[:60])
def test_invalid_spec_reports_exactly_the_expected_fault(changes: dict[str, Any], field: str, fault: str):
    [actual] = check_spec(replace(VALID_SPEC, **changes))
    assert actual.field == field
    assert fault in recorded(actual)


def test_event_needs_at_least_one_pool_and_ticket_type():
    faults = check_spec(replace(VALID_SPEC, pools=(), ticket_types=()))
    assert [recorded(fault) for fault in faults] == ["pools has 0 entries", "categories has 0 entries"]


def test_ticket_type_with_too_many_pools_is_rejected():
    spec = replace(
        VALID_SPEC,
        pools=SEVERAL_POOLS,
        ticket_types=(make_ticket_type("std", *(pool.key for pool in SEVERAL_POOLS)),),
    )
    assert [recorded(fault) for fault in check_spec(spec)] == ["categories.std.pools names 13"]


@pytest.mark.parametrize("spec", [VALID_SPEC, SPEC], ids=["small", "full"])
def test_minimal_and_full_valid_specs_have_no_faults(spec: EventSpec):
    assert check_spec(spec) == []
    assert check_change(spec, spec, published=True) == []


def test_all_faults_are_reported_together():
    spec = replace(VALID_SPEC, slug="", tickets_per_registration=0, waitlist=Waitlist(0))
    assert {fault.field for fault in check_spec(spec)} == {"slug", "seats_per_registration", "waitlist.size"}


OTHER_QUESTION = Question("diet", text("Diet"))
# (overrides of VALID_SPEC, whether a draft may still be changed so, the field, part of the fault's text)
FORBIDDEN_CHANGES: list[tuple[dict[str, Any], bool, str, str]] = [
    ({"slug": "other"}, False, "slug", "is fixed"),
    (form_changes(version=1), False, "form.version", "must not fall"),
    (form_changes(OTHER_QUESTION), False, "form.version", "must rise when questions change"),
    (
        {"pools": (PoolSpec("side", capacity=1),), **ticket_type_changes(pools=("side",))},
        True,
        "pools",
        "is missing",
    ),
    ({"ticket_types": (make_ticket_type("vip"),)}, True, "categories", "is missing"),
    (
        {"pools": (POOL, PoolSpec("side", capacity=1)), **ticket_type_changes(pools=("main", "side"))},
        True,
        "categories.std.pools",
        "are fixed once published",
    ),
    (ticket_type_changes(currency="CHF"), True, "categories.std.currency", "is fixed once published"),
    (
        ticket_type_changes(pass_terms=PassTerms(visits=10, months=12, visit_ticket_type="std")),
        True,
        "categories.std.card",
        "is fixed once published",
    ),
    (
        {"ticket_types": (replace(STD, addon_to=()), make_ticket_type("vip"))},
        True,
        "categories.std.addon_to",
        "is fixed once published",
    ),
]


@pytest.mark.parametrize(
    ("changes", "published", "field", "fault"), FORBIDDEN_CHANGES, ids=lambda value: str(value)[:60]
)
def test_forbidden_change_reports_its_fault(changes: dict[str, Any], published: bool, field: str, fault: str):
    """`published` is true if the change is forbidden only after publication, and allowed in a draft."""
    faults = check_change(VALID_SPEC, replace(VALID_SPEC, **changes), published=True)
    assert field in [actual.field for actual in faults]
    assert any(fault in recorded(actual) for actual in faults)
    in_draft = check_change(VALID_SPEC, replace(VALID_SPEC, **changes), published=False)
    assert (in_draft == []) == published


def test_a_change_is_checked_like_a_new_specification():
    assert [
        fault.field for fault in check_change(VALID_SPEC, replace(VALID_SPEC, holds=Holds(1)), published=True)
    ] == ["holds.ttl_s"]


@pytest.mark.parametrize(
    "changes",
    [
        {"pools": (PoolSpec("main", capacity=0), PoolSpec("side", capacity=5))},
        {
            "ticket_types": (
                replace(STD, price_minor=5, window=Window(opens_ms=None, closes_ms=1)),
                make_ticket_type("vip"),
            )
        },
        form_changes(OTHER_QUESTION, version=3),
        form_changes(version=3, min_version=3),
        {"title": text("Renamed"), "starts_local": "2027-05-01T11:00"},
        {"waitlist": Waitlist(5), "holds": Holds(60), "one_per_email": True},
    ],
    ids=",".join,
)
def test_harmless_changes_are_allowed_after_publication(changes: dict[str, Any]):
    assert check_change(VALID_SPEC, replace(VALID_SPEC, **changes), published=True) == []


@pytest.mark.parametrize("module", [validation, change_validation])
def test_examples_cover_every_fault_in_the_source(module, monkeypatch: pytest.MonkeyPatch):
    reached: set[int] = set()

    def record_call_site(*parts: Any) -> Fault:
        reached.add(sys._getframe(1).f_lineno)
        return Fault(*parts)

    monkeypatch.setattr(module, "Fault", record_call_site)
    draw_event = Event("evt_1", "org_1", replace(VALID_SPEC, draw=DRAW), "key", created_ms=0, changed_ms=0)
    proving_spec = replace(VALID_SPEC, draw=replace(DRAW, proves_winners=True))
    checks: list[Callable[[], object]] = [
        *(lambda changes=row[0]: check_spec(replace(VALID_SPEC, **changes)) for row in INVALID_CASES),
        *(
            lambda changes=row[0]: check_change(VALID_SPEC, replace(VALID_SPEC, **changes), published=True)
            for row in FORBIDDEN_CHANGES
        ),
        *(
            lambda draw=draw: check_entered_draw(draw_event, replace(VALID_SPEC, draw=draw), DRAW.closes_ms)
            for draw in (None, replace(DRAW, beacon=False), Draw(0))
        ),
        lambda: check_entered_draw(draw_event, replace(VALID_SPEC, draw=Draw(1)), 0),
        lambda: check_entered_draw(
            replace(draw_event, spec=proving_spec), replace(proving_spec, pools=()), DRAW.closes_ms
        ),
        lambda: check_change(SPEC_WITH_SLOTS, VALID_SPEC, published=True),
        lambda: check_booked_slots(SPEC_WITH_SLOTS, SPEC_WITH_CLOSED_SLOT, {"day-1/1": 1}),
        lambda: check_sold_days(replace(VALID_SPEC, days=(FIRST_DAY,)), VALID_SPEC),
    ]
    for check in checks:
        check()
    tree = ast.parse(inspect.getsource(module))
    call_sites = {
        (node.lineno, node.end_lineno)
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "Fault"
    }
    missed = [
        lines
        for lines in sorted(call_sites)
        if not any(lines[0] <= line <= (lines[1] or 0) for line in reached)
    ]
    assert not missed


def test_os_error_is_not_reported_as_an_unknown_time_zone(monkeypatch: pytest.MonkeyPatch):

    def raise_too_many_open_files(name: str) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    monkeypatch.setattr(validation, "ZoneInfo", raise_too_many_open_files)
    with pytest.raises(OSError, match="Too many open files"):
        check_spec(VALID_SPEC)
