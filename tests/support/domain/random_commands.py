"""Generates random events and commands for tests of the domain rules.

An `Intent` such as "cancel the third registration" is drawn without knowing the state, and is later resolved
against a partition, so that it refers to something that exists. Intents come from a `Random`, which may be
seeded or be Hypothesis's shrinkable one.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from random import Random
from typing import Any

from msgspec import UNSET, UnsetType

from tests.support.domain.partition import (
    NOW_MS,
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    text,
)
from veltrix.domain import commands
from veltrix.domain.commands import Actor, Command, Envelope
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    CodeBatch,
    Discount,
    DiscountKind,
    EventSpec,
    Form,
    Holds,
    MembershipTerms,
    PaymentTerms,
    PoolSpec,
    Waitlist,
    WaitlistMode,
    Window,
)
from veltrix.domain.orders.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.values import replace

POOLS_BY_TICKET_TYPE: dict[str, tuple[str, ...]] = {
    "std": ("main",),
    "veg": ("main", "kitchen"),
    "vip": ("lounge",),
    "all": ("main", "kitchen", "lounge"),
}
POOLS = ("main", "kitchen", "lounge")
# An empty `addon_to` allows every ticket type. Add-ons in the same group exclude each other.
ADDONS: dict[str, dict[str, Any]] = {
    "rust": {"pools": ("shop",), "addon_to": (), "group": "slot"},
    "cook": {"pools": ("shop", "kitchen"), "addon_to": (), "group": "slot"},
    "dinner": {"pools": ("lounge",), "addon_to": ("std", "veg")},
}
CODES = (AccessCode("code-1", "one", uses=2), AccessCode("code-2", "two", ticket_types=("std", "veg")))
# With `locks=False`, a code's ticket types remain available to people without the code.
CODES_BY_TICKET_TYPE = (
    AccessCode(
        "code-1", uses=3, ticket_types=("vip", "rust"), discount=Discount(DiscountKind.PERCENT, value=5_000)
    ),
    AccessCode("code-2", uses=4, discount=Discount(DiscountKind.AMOUNT, value=150), locks=False),
    AccessCode(
        "code-3",
        valid=Window(opens_ms=None, closes_ms=NOW_MS + 60_000),
        ticket_types=("std", "dinner"),
        locks=False,
    ),
)
BATCH = CodeBatch(
    "press",
    count=2,
    effect=AccessCode("", ticket_types=("all",), discount=Discount(DiscountKind.PRICE, value=0)),
)
CODE_NAMES = ("code-1", "code-2", "code-3", "press/0", "press/1", "press/2", "code-9")
UNTIL_EVENT_END_S = 9_187_200  # from NOW_MS to the end of the generated events
UNTIL_DAY_BEFORE_EVENT_S = 9_072_000  # from NOW_MS to the day before they start
PERSON_COUNT = 12
MEMBERSHIP_LISTS = ("club", "students")


def any_waitlist(random: Random) -> Waitlist | None:
    """Return a waitlist of either mode, or sometimes None."""
    if random.random() < 0.2:
        return None
    return Waitlist(random.randint(1, 9), random.choice(list(WaitlistMode)), random.random() < 0.5)


def any_holds(random: Random) -> Holds | None:
    """Return hold settings, or None half of the time."""
    return Holds(random.randint(10, 60), random.random() < 0.7) if random.random() < 0.5 else None


def any_window(random: Random) -> Window:
    """Return a sales window within the partition's first ten minutes."""
    opens = random.choice([None, NOW_MS, NOW_MS + 30_000])
    return Window(opens, random.choice([None, NOW_MS + 60_000, NOW_MS + 600_000]))


def any_restriction(random: Random) -> dict[str, Any]:
    """Return at most one restriction, because with more, most commands would be refused."""
    return random.choice(
        [
            {},
            {},
            {"access_codes": CODES},
            {"one_per_email": True},
            {"tickets_per_person": random.randint(1, 6)},
            {"windows": (any_window(random),)},
            {"form": Form(version=2, min_version=2)},
        ]
    )


def any_codes(random: Random) -> dict[str, Any]:
    """Return random access code settings: per ticket type, for the whole event, or none."""
    return random.choice(
        [
            {"codes_by_ticket_type": True},
            {"codes_by_ticket_type": True, "access_codes": CODES_BY_TICKET_TYPE},
            {
                "codes_by_ticket_type": True,
                "access_codes": CODES_BY_TICKET_TYPE[1:],
                "code_batches": (BATCH,),
            },
            {"codes_by_ticket_type": True, "access_codes": (AccessCode("code-1", uses=9),)},
            {"codes_by_ticket_type": False, "access_codes": (), "code_batches": ()},
        ]
    )


def any_payment(random: Random) -> dict[str, Any]:
    """Return random payment terms. Only an event without payment may get hold settings."""
    transfer = BankTransfer("Conference Ltd", "DE02120300000000202051", random.randint(1, 3))
    terms = random.choice(
        [
            None,
            PaymentTerms(at_door=True),
            *[PaymentTerms(at_door=False, transfer=transfer)] * 3,
            PaymentTerms(at_door=True, transfer=transfer),
        ]
    )
    return {"payment": terms, "holds": any_holds(random) if terms is None else None}


def with_ticketing(random: Random, spec: EventSpec) -> EventSpec:
    """Add add-ons, codes per ticket type, and payments to an event."""
    addons = [
        replace(make_ticket_type(key, price_minor=random.choice([0, 200, 300])), **options)
        for key, options in ADDONS.items()
    ]
    settings: dict[str, Any] = {} if spec.access_codes else any_codes(random)
    return replace(
        spec,
        pools=(*spec.pools, PoolSpec("shop", random.randint(0, 4))),
        ticket_types=(*spec.ticket_types, *addons),
        windows=(),
        passing_on=random.random() < 0.9,
        returning=random.random() < 0.9,
        **settings,
        **any_payment(random),
    )


class Scope(Enum):
    """The features that random events and commands use."""

    PLAIN = auto()
    """Tickets, holds, sale windows and codes for the whole event."""
    TICKETING = auto()
    """Also add-ons, guests, payments and codes per ticket type. The reference model covers these."""
    ALL = auto()
    """Also chosen prices and approval."""


def any_spec(random: Random, slug: str, scope: Scope = Scope.ALL) -> EventSpec:
    """Return a random event with capacities so small that it soon sells out."""
    spec = _any_plain_spec(random, slug)
    if scope is Scope.PLAIN:
        return spec
    spec = with_ticketing(random, spec)
    return with_approval(random, with_chosen_price(random, spec)) if scope is Scope.ALL else spec


def with_approval(random: Random, spec: EventSpec) -> EventSpec:
    """Randomly require approval for the event, for one ticket type, or both."""
    key = random.choice(["veg", None])
    ticket_types = tuple(
        replace(ticket_type, needs_approval=ticket_type.key == key) for ticket_type in spec.ticket_types
    )
    return replace(spec, ticket_types=ticket_types, needs_approval=random.random() < 0.2)


def with_chosen_price(random: Random, spec: EventSpec) -> EventSpec:
    """Let buyers choose the price of `std`, and sometimes require an access code for `vip`."""
    overrides = {
        "std": {"minimum_minor": random.choice([0, 50])},
        "vip": {"needs_code": spec.codes_by_ticket_type and random.random() < 0.3},
    }
    return replace(
        spec,
        ticket_types=tuple(
            replace(ticket_type, **overrides.get(ticket_type.key, {})) for ticket_type in spec.ticket_types
        ),
    )


def with_membership_lists(random: Random, spec: EventSpec) -> EventSpec:
    """Let three ticket types require one of two lists."""
    terms = {
        key: MembershipTerms(random.choice(MEMBERSHIP_LISTS), random.choice([1, 1, 2]))
        for key in ("std", "veg", "vip")
    }
    ticket_types = tuple(replace(each, membership=terms.get(each.key)) for each in spec.ticket_types)
    return replace(spec, ticket_types=ticket_types)


def any_member_proof(random: Random, person: str) -> commands.MemberProof | UnsetType:
    """Return the result of looking a buyer up in some of the lists, or sometimes no proof."""
    if random.random() < 0.15:
        return UNSET
    list_ids = random.sample(MEMBERSHIP_LISTS, random.choice([1, 2, 2, 2]))
    return commands.MemberProof(person, {list_id: random.choice([0, 1, 1, 1, 1, 2]) for list_id in list_ids})


def _any_plain_spec(random: Random, slug: str) -> EventSpec:
    ticket_types = [
        make_ticket_type(
            key,
            *pools,
            price_minor=100 * len(pools),
            window=any_window(random) if key == "vip" and random.random() < 0.3 else None,
        )
        for key, pools in POOLS_BY_TICKET_TYPE.items()
    ]
    settings: dict[str, Any] = {"form": Form(version=2, min_version=1), **any_restriction(random)}
    return event_spec(
        slug=slug,
        title=text(slug),
        pools=tuple(PoolSpec(key, random.randint(0, 9)) for key in POOLS),
        ticket_types=tuple(ticket_types),
        tickets_per_registration=random.randint(2, 4),
        waitlist=any_waitlist(random),
        holds=any_holds(random),
        **settings,
    )


@dataclass(frozen=True)
class Intent:
    """An action to perform: the name of a `CommandGenerator` method, and its arguments."""

    name: str
    arguments: dict[str, Any]

    def __repr__(self) -> str:
        return f"{self.name}({', '.join(f'{key}={value!r}' for key, value in self.arguments.items())})"


# Relative frequencies. Commands that end an event are rare, because little can be tested afterwards.
WEIGHTS = {
    "register": 40,
    "register_oddly": 2,
    "confirm": 6,
    "extend": 3,
    "release": 3,
    "expire": 6,
    "set_back": 1,
    "correct_hold": 3,
    "cancel": 9,
    "move": 8,
    "transfer": 5,
    "answer": 2,
    "check_in": 12,
    "erase": 1,
    "take_out": 1,
    "attribute": 1,
    "proceed": 2,
    "resize": 6,
    "reform": 2,
    "open": 2,
    "close": 1,
    "again": 4,
    "trespass": 1,
    "wait": 8,
    "call_off": 0.15,
    "end": 0.5,
    "remind": 1,
    "wait_until_soon": 0.2,
    "wait_long": 0.1,
}


TICKETING_WEIGHTS = {
    "choose": 25,
    "pay": 14,
    "wait_days": 4,
    "expire": 14,
    "open": 6,
    "call_off": 0.05,
    "end": 0.1,
}


def any_intent(random: Random, scope: Scope = Scope.ALL) -> Intent:
    """Return an intent of a random kind, chosen by weight."""
    weights = WEIGHTS if scope is Scope.PLAIN else WEIGHTS | TICKETING_WEIGHTS
    if scope is Scope.ALL:
        weights = weights | {"judge": 14}
    [name] = random.choices(list(weights), list(weights.values()))
    return random_intent_of_kind(name, random, scope)


def random_intent_of_kind(name: str, random: Random, scope: Scope = Scope.ALL) -> Intent:
    """Return an intent of the named kind with random arguments."""
    intent = _plain_intent(name, random)
    if scope is Scope.PLAIN:
        return intent
    extra: dict[str, Any] = {}
    if intent.name == "register":
        tickets = len(intent.arguments["ticket_types"])
        extra["code"] = random.choice([None, 0, 0, 1, 2, 3])
        extra["form"] = random.choice([intent.arguments["form"], 2, 2])
        extra["addons"] = tuple(
            (ticket_index, key)
            for ticket_index, ticket in enumerate(intent.arguments["ticket_types"])
            for key in random.choice([(), ("rust",), ("cook",), ("dinner", "rust")])
            if ticket in ("std", "veg") or key != "dinner" or random.random() < 0.1
        )
        extra["guests"] = tuple(random.choice([None, random.randrange(PERSON_COUNT)]) for _ in range(tickets))
        extra["payment"] = random.choice([*[UNSET] * 20, *PaymentMethod])
        if scope is Scope.ALL and random.random() < 0.3:
            extra["prices"] = tuple(
                random.choice([50, 700]) if key == "std" or random.random() < 0.1 else None
                for key in intent.arguments["ticket_types"]
            )
    elif name in TICKET_LINK_INTENTS and random.random() < 0.2:
        extra["ticket"] = random.randrange(3)
    elif name == "reform" and random.random() < 0.5:
        extra["changes"] = random.choice(
            [any_codes(random), any_payment(random), {"returning": True}, {"passing_on": True}]
        )
    elif name == "move":
        extra["ticket_type"] = random.choice([*POOLS_BY_TICKET_TYPE, *ADDONS])
    return replace(intent, arguments=intent.arguments | extra)


def _plain_intent(name: str, random: Random) -> Intent:
    event = random.choice([0, 0, 0, 1])
    if name in LIFECYCLE_COMMANDS:
        return Intent("turn", {"event": event, "body": LIFECYCLE_COMMANDS[name]})
    if name.startswith("register"):
        return Intent(
            "register",
            {"event": event, **_register_arguments(random, maybe_invalid=name == "register_oddly")},
        )
    if name in EVENT_ARGUMENTS:
        return Intent(name, {"event": event, **EVENT_ARGUMENTS[name](random)})
    if name == "wait_long":
        return Intent("wait", {"seconds": UNTIL_EVENT_END_S})
    if name == "wait_days":
        return Intent("wait", {"seconds": 86_400 * random.randint(1, 3)})
    if name == "wait_until_soon":
        return Intent("wait", {"seconds": random.choice([UNTIL_DAY_BEFORE_EVENT_S, 3_600])})
    return Intent(name, OTHER_ARGUMENTS[name](random))


def _register_arguments(random: Random, *, maybe_invalid: bool) -> dict[str, Any]:
    """Return arguments for `register`. With `maybe_invalid`, tickets and form version may be invalid."""
    known = [*POOLS_BY_TICKET_TYPE, "std", "std", "veg"]
    ticket_types = random.choices(known, k=random.choice([1, 1, 1, 2, 2, 3]))
    if maybe_invalid:
        ticket_types = random.choices([*POOLS_BY_TICKET_TYPE, "none"], k=random.randint(0, 6))
    return {
        "who": random.randrange(PERSON_COUNT),
        "ticket_types": ticket_types,
        "code": random.choice(["code-1", "code-2", "code-2", "code-9", None]),
        "form": random.randint(0, 4) if maybe_invalid else random.choice([2, 2, 2, 2, 1]),
        "by": _any_actor(random),
    }


def _any_actor(random: Random) -> Actor:
    return random.choice([Actor.REGISTRANT, Actor.REGISTRANT, Actor.ORGANIZER])


def _target_arguments(random: Random) -> dict[str, Any]:
    return {
        "which": random.randrange(40),
        "by": _any_actor(random),
        "stale": int(random.random() < 0.1),
    }


def _any_ticket_index(random: Random) -> int | None:
    return random.choice([None, None, 0, 0, 1, 2])


TICKET_LINK_INTENTS = ("cancel", "transfer", "answer", "choose", "move", "confirm", "release")
"""The intents that can also be sent with a single ticket's link."""

LIFECYCLE_COMMANDS: dict[str, Command] = {
    "open": commands.OpenEvent(),
    "close": commands.CloseEvent(),
    "end": commands.EndEvent(),
    "call_off": commands.CancelEvent(),
    "remind": commands.Remind(),
}
EVENT_ARGUMENTS: dict[str, Callable[[Random], dict[str, Any]]] = {
    "erase": lambda random: {"who": random.randrange(PERSON_COUNT)},
    "proceed": lambda _: {},
    "resize": lambda random: {
        "capacities": tuple(random.randint(0, 12) for _ in POOLS),
        "version_off": int(random.random() < 0.1),
        "lost_pool": int(random.random() < 0.1),
    },
    "reform": lambda random: {
        "changes": random.choice(
            [
                {"waitlist": any_waitlist(random)},
                {"holds": any_holds(random)},
                {"access_codes": random.choice([(), CODES])},
                {"one_per_email": random.random() < 0.5},
                {"tickets_per_person": random.choice([None, random.randint(1, 6)])},
                {"reminders": random.choice([None, (), (1,), (26, 24), (2, 23, 25)])},
                {"starts_local": random.choice(["2027-05-01T10:00", "2027-05-01T11:30"])},
            ]
        )
    },
}
OTHER_ARGUMENTS: dict[str, Callable[[Random], dict[str, Any]]] = {
    "confirm": lambda random: {**_target_arguments(random), "ref": random.choice([None, "pay_1"])},
    "extend": lambda random: {**_target_arguments(random), "ttl_s": random.randint(0, 90)},
    "release": _target_arguments,
    "judge": lambda random: {"which": random.randrange(40), "approves": random.random() < 0.8},
    "expire": lambda random: {"which": random.randrange(40), "older": int(random.random() < 0.1)},
    "set_back": lambda random: {
        "seconds": random.choice([5, 20, 60, 600]),
        "wrong": random.choice([None, None, 0, 1]),
    },
    "correct_hold": lambda random: {
        "which": random.randrange(40),
        "older": int(random.random() < 0.1),
        "ahead_s": random.choice([0, 20, 60, 600]),
    },
    "cancel": lambda random: {**_target_arguments(random), "ticket_index": _any_ticket_index(random)},
    "move": lambda random: {
        **_target_arguments(random),
        "ticket_index": random.choice([0, 0, 1, 2]),
        "ticket_type": random.choice([*POOLS_BY_TICKET_TYPE, *POOLS_BY_TICKET_TYPE, "none"]),
    },
    "choose": lambda random: {
        **_target_arguments(random),
        "ticket_index": random.choice([0, 0, 0, 0, 0, 1]),
        "ticket_type": random.choice([*ADDONS, *ADDONS, *ADDONS, "std", "none"]),
    },
    "pay": lambda random: {
        "which": random.randrange(40),
        "by": random.choice([Actor.ORGANIZER] * 9 + [Actor.REGISTRANT]),
        "share": random.choice([1.0, 1.0, 1.0, 0.5, 1.5, -1.0]),
    },
    "transfer": lambda random: {
        **_target_arguments(random),
        "who": random.randrange(PERSON_COUNT),
        "ticket_index": _any_ticket_index(random),
    },
    "answer": lambda random: {**_target_arguments(random), "form": random.choice([2, 2, 1, 3])},
    "take_out": lambda random: {"which": random.randrange(40), "older": int(random.random() < 0.2)},
    "attribute": lambda random: {
        "which": random.randrange(40),
        "in_use": random.random() < 0.5,
        "whole": random.random() < 0.2,
    },
    "check_in": lambda random: {
        "which": random.randrange(40),
        "ticket_index": random.randrange(3),
        "stale": int(random.random() < 0.1),
        "undo": random.random() < 0.2,
        "ago_s": random.choice([None, 0, 5]),
    },
    "again": lambda random: {"which": random.randrange(40), "other_body": random.random() < 0.3},
    "trespass": lambda random: {"which": random.randrange(40)},
    "wait": lambda random: {"seconds": random.choice([0.5, 1, 5, 20, 60])},
}


class CommandGenerator:
    """A resolver that turns intents into command envelopes, using a partition's current state.

    In its methods, `which` selects a registration, `who` a person and `by` the actor. `stale` and `older` are
    subtracted from a version to make it outdated.
    """

    def __init__(self, partition: Partition, events: list[str]) -> None:
        self.partition = partition
        self.events = events

    def envelope(self, intent: Intent) -> Envelope | None:
        """Return the intent's command, or None if it has no target yet or only advances time."""
        make: Callable[..., Envelope | None] = getattr(self, intent.name)
        arguments = dict(intent.arguments)
        ticket = arguments.pop("ticket", None)
        envelope = make(**arguments)
        if envelope is None or ticket is None or envelope.actor is not Actor.REGISTRANT:
            return envelope
        registration = self.partition.registration(getattr(envelope.body, "registration", ""))
        tickets = [ticket for ticket in registration.items if ticket.addon is UNSET]
        linked_ticket = tickets[ticket % len(tickets)]
        return replace(envelope, ticket_number=linked_ticket.number, holder=linked_ticket.holder)

    def register(
        self,
        event: int,
        who: int,
        ticket_types: list[str],
        code: str | int | None,
        form: int,
        by: Actor,
        addons: tuple[tuple[int, str], ...] = (),
        guests: tuple[int | None, ...] = (),
        payment: PaymentMethod | UnsetType = UNSET,
        prices: tuple[int | None, ...] | UnsetType = UNSET,
    ) -> Envelope:
        envelope = self._event_command(event, commands.OpenEvent(), by)
        payload = dummy_payload(envelope.id, form)
        if isinstance(code, int):
            spec = self._event(event).spec
            batch_codes = [f"{batch.batch}/{number}" for batch in spec.code_batches for number in (0, 1, 9)]
            names = [*(known.hash for known in spec.access_codes), *batch_codes]
            code = names[code % len(names)] if names else None
        body = commands.Register(
            f"person-{who}", payload, tuple(ticket_types), form, code, payment=payment, prices=prices
        )
        if addons:
            body.addons = tuple(commands.ChosenAddOn(ticket_index, key) for ticket_index, key in addons)
        if any(guest is not None for guest in guests):
            body.guests = tuple(
                None
                if guest is None
                else commands.Guest(f"person-{guest}", replace(payload, key_id=f"{payload.key_id}-{number}"))
                for number, guest in enumerate(guests)
            )
        return replace(envelope, body=body)

    def choose(
        self, which: int, ticket_index: int, ticket_type: str, by: Actor, stale: int
    ) -> Envelope | None:
        """Request an add-on for a ticket."""
        return self._registration_command(
            which,
            by,
            stale,
            lambda registration: commands.ChooseAddOn(
                registration.id, _ticket_number(registration, ticket_index) or 0, ticket_type
            ),
            _is_active,
        )

    def pay(self, which: int, by: Actor, share: float) -> Envelope | None:
        """Record a payment of `share` times the price, or a refund if `share` is negative."""

        def paid(registration: Registration) -> Command:
            price = sum(ticket.price_minor for ticket in registration.active_tickets())
            return commands.RecordPayment(
                registration.id, registration.person, round(price * share) or 100, "bank"
            )

        return self._registration_command(which, by, stale=0, body=paid, preferred=_owes)

    def confirm(self, which: int, by: Actor, stale: int, ref: str | None) -> Envelope | None:
        """Confirm a hold."""
        return self._registration_command(
            which, by, stale, lambda registration: commands.ConfirmHold(registration.id, ref), _has_hold
        )

    def judge(self, which: int, approves: bool) -> Envelope | None:
        """Approve or decline an application."""

        def answer(registration: Registration) -> Command:
            return (
                commands.Approve(registration.id)
                if approves
                else commands.Decline(registration.id, registration.person)
            )

        return self._registration_command(
            which, Actor.ORGANIZER, stale=0, body=answer, preferred=_has_applied
        )

    def extend(self, which: int, by: Actor, stale: int, ttl_s: int) -> Envelope | None:
        """Extend a hold."""
        return self._registration_command(
            which, by, stale, lambda registration: commands.ExtendHold(registration.id, ttl_s), _has_hold
        )

    def release(self, which: int, by: Actor, stale: int) -> Envelope | None:
        """Release a hold."""
        return self._registration_command(
            which, by, stale, lambda registration: commands.ReleaseHold(registration.id)
        )

    def expire(self, which: int, older: int) -> Envelope | None:
        """Expire a hold, which may have ended already."""
        return self._registration_command(
            which,
            Actor.SYSTEM,
            0,
            lambda registration: commands.ExpireHold(registration.id, registration.hold_number - older),
            _has_hold,
        )

    def set_back(self, seconds: int, wrong: int | None) -> Envelope:
        """Set log time back. `wrong` leaves the ledger's clock (0) or the command's stamp (1) ahead."""
        wrong_ms = self.partition.now_ms
        self.partition.now_ms -= seconds * 1000
        envelope = self.partition.envelope(commands.CorrectTime(self.partition.now_ms), actor=Actor.SYSTEM)
        if wrong == 0:
            return replace(envelope, body=commands.CorrectTime(wrong_ms))
        return envelope if wrong is None else replace(envelope, stamp_ms=wrong_ms)

    def correct_hold(self, which: int, older: int, ahead_s: int) -> Envelope | None:
        """Correct a hold's deadline for a clock that was `ahead_s` ahead."""
        return self._registration_command(
            which,
            Actor.SYSTEM,
            0,
            lambda registration: commands.CorrectHold(
                registration.id, registration.hold_number - older, ahead_s * 1000
            ),
            _has_hold,
        )

    def cancel(self, which: int, ticket_index: int | None, by: Actor, stale: int) -> Envelope | None:
        """Cancel a registration or one of its tickets."""
        return self._registration_command(
            which,
            by,
            stale,
            lambda registration: commands.Cancel(registration.id, _ticket_number(registration, ticket_index)),
        )

    def move(self, which: int, ticket_index: int, ticket_type: str, by: Actor, stale: int) -> Envelope | None:
        """Change a ticket's type."""
        return self._registration_command(
            which,
            by,
            stale,
            lambda registration: commands.Move(
                registration.id, _ticket_number(registration, ticket_index) or 0, ticket_type
            ),
        )

    def transfer(
        self, which: int, ticket_index: int | None, who: int, by: Actor, stale: int
    ) -> Envelope | None:
        """Transfer a registration or one of its tickets to another person."""
        envelope = self._registration_command(
            which, by, stale, lambda registration: commands.ReleaseHold(registration.id)
        )
        if envelope is None:
            return None
        registration = self._registration(which)
        payload = dummy_payload(envelope.id)
        return replace(
            envelope,
            body=commands.Transfer(
                registration.id, f"person-{who}", payload, _ticket_number(registration, ticket_index)
            ),
        )

    def answer(self, which: int, form: int, by: Actor, stale: int) -> Envelope | None:
        """Change the answers to the registration form."""
        envelope = self._registration_command(
            which, by, stale, lambda registration: commands.ReleaseHold(registration.id)
        )
        if envelope is None:
            return None
        registration = self._registration(which)
        payload = dummy_payload(envelope.id, form)
        return replace(
            envelope, body=commands.ChangeAnswers(registration.id, registration.person, payload, form)
        )

    def check_in(
        self, which: int, ticket_index: int, stale: int, undo: bool, ago_s: int | None
    ) -> Envelope | None:
        if not self._registrations():
            return None
        registration = self._registration(which)
        ticket = registration.items[ticket_index % len(registration.items)]
        scanned_ms = None if ago_s is None else self.partition.now_ms - ago_s * 1000
        body = commands.CheckIn(ticket.number, ticket.holder - stale, f"scan-{which}", scanned_ms, undo)
        return self.partition.envelope(body, registration.event)

    def erase(self, event: int, who: int) -> Envelope:
        """Erase a person's data."""
        return self._event_command(event, commands.ErasePerson(f"person-{who}"))

    def take_out(self, which: int, older: int) -> Envelope | None:
        """Remove an attendee's data from a registration."""
        if not self._registrations():
            return None
        registration = self._registration(which)
        envelope = self.partition.envelope(commands.EndEvent(), registration.event, actor=Actor.SYSTEM)
        envelope.body = commands.RemoveAttendee(
            registration.id, registration.person, dummy_payload(envelope.id)
        )
        envelope.version = registration.version - older
        return envelope

    def attribute(self, which: int, in_use: bool, whole: bool) -> Envelope | None:
        """Attribute the registration's current encryption key, or an earlier one, to a person."""
        if not self._registrations():
            return None
        registration = self._registration(which)
        key_id = registration.payload.key_id if in_use else "key_before"
        body = commands.AttributeKey("person-1", key_id, registration.id, whole)
        return self.partition.envelope(body, registration.event, actor=Actor.SYSTEM)

    def proceed(self, event: int) -> Envelope:
        """Continue promotions from the waitlist."""
        return self._event_command(event, commands.ContinuePromotions(), Actor.SYSTEM)

    def resize(self, event: int, capacities: tuple[int, ...], version_off: int, lost_pool: int) -> Envelope:
        """Change capacities, optionally with a stale version or a missing pool."""
        current = self._event(event)
        sizes = (*capacities, capacities[0] % 5)
        pools = tuple(PoolSpec(pool.key, size) for pool, size in zip(current.spec.pools, sizes, strict=False))
        spec = replace(current.spec, pools=pools)
        if lost_pool:
            spec = replace(spec, pools=pools[:2], ticket_types=spec.ticket_types[:2])
        return self._event_command(event, commands.ChangeEvent(spec, current.version - version_off))

    def reform(self, event: int, changes: dict[str, Any]) -> Envelope:
        """Change the event's settings."""
        current = self._event(event)
        if "holds" in changes:
            changes = {"payment": None, **changes}
        return self._event_command(
            event, commands.ChangeEvent(replace(current.spec, **changes), current.version)
        )

    def turn(self, event: int, body: Command) -> Envelope:
        """Send one of `LIFECYCLE_COMMANDS`."""
        return self._event_command(event, body)

    def again(self, which: int, other_body: bool) -> Envelope | None:
        """Repeat an earlier command, optionally with another body under the same id."""
        if not self.partition.log:
            return None
        earlier, _ = self.partition.log[-1 - which % len(self.partition.log)]
        changes: dict[str, Any] = {"fingerprint": "g"} if other_body else {}
        return replace(earlier, stamp_ms=self.partition.now_ms, **changes)

    def trespass(self, which: int) -> Envelope | None:
        """Cancel a registration as an organizer who does not own it."""
        envelope = self._registration_command(
            which, Actor.ORGANIZER, stale=0, body=lambda registration: commands.Cancel(registration.id)
        )
        return envelope and replace(envelope, organizer="org_2")

    def wait(self, seconds: float) -> None:
        self.partition.advance_time(seconds)

    def _event(self, event: int) -> Any:
        return self.partition.event(self.events[event % len(self.events)])

    def _event_command(self, event: int, body: Command, by: Actor = Actor.ORGANIZER) -> Envelope:
        return self.partition.envelope(body, self.events[event % len(self.events)], actor=by)

    def _registrations(self) -> list[Registration]:
        return [
            registration
            for event in self.events
            for registration in self.partition.state_of(event).registrations.values()
            if registration
        ]

    def _registration(self, which: int) -> Registration:
        registrations = self._registrations()
        return registrations[which % len(registrations)]

    def _registration_command(
        self,
        which: int,
        by: Actor,
        stale: int,
        body: Callable[[Registration], Command],
        preferred: Callable[[Registration], bool] | None = None,
    ) -> Envelope | None:
        """Build a command about a registration. An odd `which` picks a `preferred` one if there is any."""
        candidates = self._registrations()
        if preferred is not None and which % 2:
            candidates = list(filter(preferred, candidates)) or candidates
        if not candidates:
            return None
        registration = (
            candidates[which // 2 % len(candidates)] if preferred else candidates[which % len(candidates)]
        )
        holder = registration.holder - stale if by is Actor.REGISTRANT else None
        return self.partition.envelope(body(registration), registration.event, actor=by, holder=holder)


def _has_hold(registration: Registration) -> bool:
    return registration.hold_deadline_ms is not None


def _has_applied(registration: Registration) -> bool:
    return registration.status is RegistrationStatus.APPLIED


def _owes(registration: Registration) -> bool:
    return _has_hold(registration) or registration.status is RegistrationStatus.EXPIRED


def _is_active(registration: Registration) -> bool:
    return registration.status in ACTIVE


def _ticket_number(registration: Registration, index: int | None) -> int | None:
    """Return the ticket number at an index. One index past the end gives a foreign number."""
    if index is None:
        return None
    numbers = [ticket.number for ticket in registration.items]
    return (*numbers, numbers[-1] + 1)[index % (len(numbers) + 1)]
