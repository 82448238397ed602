"""Deliberate bugs (mutants) in approvals, invitations, event days, guests, join links and the limit on unpaid
tickets.

`make mutants` checks that the simulator detects each one. The arguments of `_mutant` are the bug's name, the
invariant it breaks, a pattern for the expected error, and `Patch(module, old text, new text)` items.
"""

from tests.support.simulator.mutants.planting import HARMLESS_FAULTS, Mutant, Patch

_ADMISSION = "veltrix.domain.rules.admission"
_APPLICATIONS = "veltrix.domain.rules.applications"
_DAY_REFUNDS = "veltrix.domain.money.day_refunds"
_NOTICES = "veltrix.domain.notices"
_APPROVAL = "only the organizer admits applicants"
_INVITATION = "an invitation admits one party"
_REFUND = "a cancelled day is refunded once to earlier buyers"
_DAYS = "people know when the days of an event are"


def _mutant(name: str, breaks: str, complaint: str, *patches: Patch, faults: tuple[str, ...] = ()) -> Mutant:
    return Mutant(name, breaks, patches, faults=faults, features=("courses",), complaint=complaint)


MUTANTS = (
    _mutant(
        "an applicant charged",
        _APPROVAL,
        "an applicant is charged",
        Patch(
            "veltrix.domain.money.allocation",
            "return registration.status in SEATED and ticket.has_place and",
            'return registration.status in {*SEATED, "applied"} and ticket.has_place and',
        ),
    ),
    _mutant(
        "only the first ticket needs approval",
        _APPROVAL,
        "without approval",
        Patch(
            "veltrix.domain.rules.registering",
            "needs_approval_for(body.ticket_types)",
            "needs_approval_for(body.ticket_types[:1])",
        ),
        faults=HARMLESS_FAULTS,
    ),
    _mutant(
        "an approval passes the waitlist",
        _APPROVAL,
        "a newcomer gets seats",
        Patch(
            "veltrix.domain.rules.granting",
            "    if context.can_seat(event.need_of(after.ticket_kinds()), skips_queue=context.skips_queue):",
            "    if context.can_seat(event.need_of(after.ticket_kinds()), skips_queue=True):",
        ),
        faults=HARMLESS_FAULTS,
    ),
    _mutant(
        "an application declined twice",
        _APPROVAL,
        "a second answer",
        Patch(
            _APPLICATIONS,
            "if registration.status is not RegistrationStatus.APPLIED and not (is_revived or is_admissible):",
            "if registration.status not in (RegistrationStatus.APPLIED, RegistrationStatus.DECLINED):",
        ),
        faults=HARMLESS_FAULTS,
    ),
    _mutant(
        "a declined applicant not told",
        _APPROVAL,
        "0 notices of the answer",
        Patch("veltrix.domain.mail.kinds", ", fact=FactKind.REGISTRATION_DECLINED", ""),
    ),
    _mutant(
        "an invitation accepted twice",
        _INVITATION,
        "is also used by",
        Patch(
            _ADMISSION,
            "elif not only_donates(context, body) and is_invitation_used(",
            "elif False and is_invitation_used(",
        ),
    ),
    _mutant(
        "one companion too many",
        _INVITATION,
        "companions",
        Patch(_ADMISSION, "1 + body.invitation.companions", "2 + body.invitation.companions"),
    ),
    _mutant(
        "strangers at an event for invited people",
        _INVITATION,
        "without an invitation",
        Patch(
            _ADMISSION,
            "spec.invited_only and context.enforces(Policy.INVITATION):",
            "spec.invited_only and False:",
        ),
    ),
    _mutant(
        "a day refunded twice",
        _REFUND,
        "reduced twice",
        Patch(_DAY_REFUNDS, "not has_day_refund(registration, day) and bought_ms", "bought_ms"),
        Patch(_DAY_REFUNDS, "[day for day in bought if not has_day_refund(registration, day)]", "bought"),
        Patch(
            "veltrix.features.rescheduling.day_operations",
            "        await self._system_commands.submit_all(cached_event, commands)\n",
            "        submit = self._system_commands.submit_named\n"
            "        for command in commands:\n"
            "            await submit(cached_event, command, context.id, str(command))\n",
        ),
    ),
    _mutant(
        "a day refunded to later buyers",
        _REFUND,
        "was not bought before",
        Patch(_DAY_REFUNDS, " and bought_ms(registration) <= day.refund.before_ms", ""),
        Patch(_DAY_REFUNDS, "keys is UNSET or day.key in keys", "True"),
        faults=HARMLESS_FAULTS,
    ),
    _mutant(
        "no refund of a day on the waitlist",
        _REFUND,
        "never reduced",
        Patch(
            "veltrix.features.rescheduling.day_operations",
            "Filter(context.event, ACTIVE)",
            'Filter(context.event, ACTIVE - {"waitlisted"})',
        ),
    ),
    _mutant(
        "an event begins with its cancelled day",
        _DAYS,
        "its days span",
        Patch(
            "veltrix.domain.events.event",
            "if scheduled := spec.scheduled_days():",
            "if scheduled := spec.days:",
        ),
    ),
    _mutant(
        "a second mail about a refunded day",
        _DAYS,
        "2 notices of the cancellation",
        Patch(_NOTICES, " and not has_reduction_notice(spec, day, registration)\n", "\n"),
    ),
    _mutant(
        "a reminder of a cancelled day",
        _DAYS,
        "reminder of the cancelled day",
        Patch(
            "veltrix.domain.rules.events",
            "day for day in spec.scheduled_days() if latest_ms",
            "day for day in spec.days if latest_ms",
        ),
    ),
    _mutant(
        "reminders begin anew when a day changes",
        _DAYS,
        "a second reminder",
        Patch(
            "veltrix.domain.rules.events",
            "kind, after, reason=body.day",
            "kind, replace(after, reminded_ms=None), reason=body.day",
        ),
    ),
    _mutant(
        "a guest held like a buyer",
        "the organizer's guests keep their seats",
        "a guest of the organizer",
        Patch(
            "veltrix.domain.waitlist_promotion",
            "if not extra_minor and _is_arranged(registration):",
            "if False:",
        ),
    ),
    _mutant(
        "the link to join without a valid ticket",
        "only holders of a valid ticket can join",
        "has the link to join",
        Patch(
            "veltrix.formats.formatting.venues",
            "registration.status is not RegistrationStatus.CONFIRMED",
            "registration.status not in (RegistrationStatus.CONFIRMED, RegistrationStatus.HELD)",
        ),
        Patch(
            "veltrix.services.notification.mail.prepared_template",
            "variant.holder if holds_ticket and layout.method != CANCEL else NO_HOLDER",
            "variant.holder",
        ),
        Patch("veltrix.services.notification.mail.prepared_template", "if offers_link else", "if True else"),
    ),
    _mutant(
        "unpaid seats without a limit",
        "nobody exceeds the limit on unpaid seats",
        "unpaid tickets",
        Patch(_ADMISSION, "if spec.unpaid_limit is None or added_tickets <= 0:", "if True:"),
        Patch(_ADMISSION, "or unpaid + added_tickets <= spec.tickets_per_registration", "or True"),
        faults=HARMLESS_FAULTS,
    ),
)
