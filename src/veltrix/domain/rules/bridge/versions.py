"""Computes the oldest version of the business rules that supports a command.

Operators can pin an older rules version. The command gateway uses these functions to reject commands with
features that the active version lacks. For example, a `Register` command with add-ons needs version 4.

Features up to version 11 (`BASE_RULES`) are listed in this module, and later ones in the imported tables.
`Since` gives some version numbers the name of a feature that they introduced.
"""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import (
    AdoptRules,
    Cancel,
    ChangeEvent,
    CheckIn,
    Command,
    ConfirmHold,
    CorrectTime,
    CreateEvent,
    Move,
    RecordPayment,
    Register,
    RemoveAttendee,
    ReturnMoney,
    Transfer,
    Withdraw,
)
from veltrix.domain.events.event import SETTINGS, Event, EventSpec, EventStatus, QuestionKind
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES
from veltrix.domain.rules.bridge.commands import for_old_rules, needs_translation
from veltrix.domain.rules.legacy.table import LEGACY_RULES
from veltrix.domain.rules_versions import NEW_COMMANDS, NEW_QUESTION_KINDS, Fix, Since, as_read_by
from veltrix.domain.seats.hall import has_tables

_COMMAND_VERSIONS: Final[dict[type[Command], int]] = {
    AdoptRules: 1,
    CorrectTime: 3,
    **{
        kind: version
        # `steps` has the command types that a version handles. The oldest comes last, and so wins.
        for version in sorted(LEGACY_RULES, reverse=True)
        for kind in LEGACY_RULES[version].steps
    },
}
"""The first rules version of each command type. Types that are missing here need at least `BASE_RULES`."""
_FIELD_VERSIONS: Final[dict[type[Command], dict[str, int]]] = {
    Register: {
        "addons": 4, "guests": 4, "prices": 7, "invoice": 7, "booking": 7, "visit": 7, "lead_ms": 8,
        "course": 9, "max_total_minor": 11, "arrangement": 11,
        "invitation": 11, "paid": 11, "origin": 11, "verifiable": 11,
    },
    Move: {"origin": 11},
    Cancel: {"moved": 7, "fee_minor": 10, "declines": 11, "suspicious": 11, "unless_confirmed": 11},
    ConfirmHold: {"mailbox": 11},
    Transfer: {"corrects": 7, "follows": 9, "order": 11, "mailbox": 11},
    CheckIn: {"list_key": 5},
    RemoveAttendee: {"ticket_number": 7, "order": 11},
    RecordPayment: {
        "accept_less": 6, "question": 6, "mistaken": 7, "moved": 7, "test_mode": 7, "refund_failed": 7,
        "day": 8, "of_giver": 8,
    },
    ReturnMoney: {"told": 10},
    Withdraw: {"admitted": 8},
}  # fmt: skip
"""The rules version, up to 11, that added each field to an existing command.

Fields that older rules can safely ignore, such as a check-in's device, are not listed.
"""
_VERSION_1_QUESTION_KINDS: Final = (QuestionKind.TEXT, QuestionKind.CHOICE, QuestionKind.BOOLEAN)


def required_rules(command: Command) -> int:
    """Return the oldest rules version that can decide the command, if necessary in translated form.

    Version 11 (`Since.JOURNAL`) added commands and fields for the accounting journal. `for_old_rules`
    translates these for version 10: a refund, for example, becomes a negative payment.
    """
    version = oldest_rules_for(command)
    # Commands newer than `Since.JOURNAL` are not translated, as that would silently drop fields.
    return oldest_rules_for(for_old_rules(command)) if version == Since.JOURNAL else version


def oldest_rules_for(command: Command) -> int:
    """The oldest rules version that can decide the command as it is."""
    for version in range(NEWEST_RULES, BASE_RULES, -1):
        if (
            version == Since.TABLES
            and isinstance(command, CreateEvent | ChangeEvent)
            and has_tables(command.spec)
        ):
            return version
        # `as_read_by` drops the fields that a version does not know.
        if NEW_COMMANDS.get(type(command)) == version or as_read_by(version - 1, command) != command:
            return version
    if getattr(command, "source", None) is MoneySource.TERMINAL:
        return Since.BOX_OFFICE
    if isinstance(command, CreateEvent | ChangeEvent):
        oldest = Since.JOURNAL if needs_translation(command) else _oldest_rules_for_event(command.spec)
        return max(
            [oldest, *(NEW_QUESTION_KINDS.get(question.kind, 1) for question in command.spec.form.questions)]
        )
    oldest = Since.JOURNAL if needs_translation(command) else 1
    for name, version in _FIELD_VERSIONS.get(type(command), {}).items():
        if version > oldest and getattr(command, name) is not UNSET:
            oldest = version
    return max(oldest, _COMMAND_VERSIONS.get(type(command), BASE_RULES))


def rules_for_refund(event: Event, percent: int | None) -> int:
    """Return the oldest rules version that supports this refund.

    Older versions can refund a cancelled event only in full.
    """
    if event.status is EventStatus.CANCELLED and percent not in (None, 100):
        return Fix.EXACT_PARTIAL_REFUND.since
    return _COMMAND_VERSIONS[ReturnMoney]


def _oldest_rules_for_event(spec: EventSpec) -> int:
    setting_versions = (
        setting.since for setting in SETTINGS.values() if getattr(spec, setting.attribute) != setting.default
    )
    return max([_oldest_rules_for_other_fields(spec), *setting_versions])


def _oldest_rules_for_other_fields(spec: EventSpec) -> int:
    """Return the version needed by the event's fields that `SETTINGS` does not describe."""
    if spec.days or spec.join_url is not None or spec.unpaid_limit is not None:
        return 11
    if spec.takes_applications or spec.draw is not None:
        return 11
    if _uses_version_7(spec):
        return 7
    if any(question.kind is QuestionKind.PERMISSION for question in spec.form.questions):
        return 6
    if spec.check_in_lists:
        return 5
    return 4 if _uses_version_4(spec) else 1


def _uses_version_4(spec: EventSpec) -> bool:
    return (
        spec.payment is not None
        or spec.codes_by_ticket_type
        or bool(spec.code_batches)
        or any(code.discount or code.valid or not code.locks for code in spec.access_codes)
        or any(
            question.kind not in _VERSION_1_QUESTION_KINDS or question.asked_with
            for question in spec.form.questions
        )
        or any(
            ticket_type.addon_to is not None
            or ticket_type.summary
            or ticket_type.hidden
            or ticket_type.after
            or ticket_type.tax_bp
            for ticket_type in spec.ticket_types
        )
    )


def _uses_version_7(spec: EventSpec) -> bool:
    payment = spec.payment
    return (
        bool(spec.programme or spec.metadata)
        or bool(spec.refund_steps)
        or spec.full_refund is not None
        or spec.series is not None
        or any(
            ticket_type.minimum_minor is not None
            or ticket_type.needs_code
            or ticket_type.tax_parts
            or ticket_type.worth_minor is not None
            or ticket_type.pass_terms is not None
            for ticket_type in spec.ticket_types
        )
        or (
            payment is not None
            and (
                payment.online is not None
                or not payment.cash_at_door
                or (payment.transfer is not None and payment.transfer.ends_days > 0)
            )
        )
    )
