"""Asks the form questions that become necessary when a buyer changes an order.

For example, a buyer who adds a dinner to a ticket is first asked for a menu. The answers are validated before
the change is submitted, and stored by a second command once the change is accepted. If the second command
fails, the order shows the answers as missing.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain.commands import AddTicket, ChooseAddOn, Command, Move
from veltrix.domain.events.event import Form, Question, QuestionScope
from veltrix.domain.orders.registration import Ticket
from veltrix.domain.rules.lookup import active_ticket
from veltrix.domain.values import replace
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.corrections import ChangeBody, CorrectionOperations, TicketCorrection
from veltrix.formats.encoding.requested_files import answer_sets, is_answered
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import check_answers, check_limits, check_texts
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, convert_body
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.forms import faults_by_field, parse_form_answers, ticket_questions
from veltrix.pages.site.common.pages import Pages
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

_Addition = AddTicket | ChooseAddOn | Move
"""The commands that can make new questions apply. `Move` changes a ticket's type."""
_ANSWER_FIELD_PREFIX: Final = "s0.q."
"""The dialog names its fields as the checkout does for the first ticket's ("s0") questions ("q")."""


class AddedQuestions:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        pages: Pages,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
        corrections: CorrectionOperations,
        files: AnswerFileStore,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._pages = pages
        self._submitter = submitter
        self._registrations = registrations
        self._corrections = corrections
        self._files = files

    async def submit(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        name: str,
        values: dict[str, str],
        command: Command,
        content: str,
    ) -> HttpResponse:
        """Submit the command of the form `name`, or first show a dialog if the change requires answers.

        `content` describes the change, so that a retry can be told from another request with the same
        idempotency key. Raises `Problem` if the command is refused.
        """
        pages = self._pages
        # The command's id is derived from this identity, which is the same for a retry.
        addition_identity = self._pages.request(access, name, values)
        if not isinstance(command, _Addition):
            return await pages.submit_and_redirect(request, access, addition_identity, command, content)
        ticket, form = await self._open_questions(access, command)
        if not form.questions:
            return await pages.submit_and_redirect(request, access, addition_identity, command, content)
        # The dialog's form sends `asked`, so without it the questions have not been shown yet.
        if "asked" not in values:
            return self._render_dialog(request, access, name, values, command.ticket_type, form)
        answers_identity = pages.request(access, f"{name}/change", values)
        try:
            ticket_answers = _validated_answers(access, form, values, pages.language(request))
            command_id = self._submitter.command_id(answers_identity, access.cached_event)
            await self._files.attach(
                access.cached_event.event, command_id, ChangeBody(tickets=[ticket_answers])
            )
        except Problem as problem:
            return self._render_dialog(request, access, name, values, command.ticket_type, form, problem)
        response = await pages.submit_and_redirect(request, access, addition_identity, command, content)
        # The command's stored result has the changed order, in which an added ticket comes last.
        addition_id = self._submitter.command_id(addition_identity, access.cached_event)
        _, decided = await self._queries.decision(addition_id) or (None, None)
        if ticket_answers.answers and decided and (changed_order := decided.fact.registration):
            ticket = ticket or changed_order.tickets()[-1]
            access = await self._registrations.resolve_for_page(request)
            ticket_answers.number = ticket.number
            body = ChangeBody(tickets=[ticket_answers], form_version=form.version)
            if ticket.payload is not None:
                # The contact answers for a guest who has separate personal data. Such data is changed as if
                # through the guest's own link, which covers only this ticket.
                access = replace(access, holder=ticket.holder, ticket_number=ticket.number)
                body = ChangeBody(answers=ticket_answers.answers)
            answers_command = await self._corrections.build_command(body, access, answers_identity)
            await pages.submit_and_redirect(request, access, answers_identity, answers_command, content)
        return response

    async def _open_questions(
        self, access: RegistrationAccess, command: _Addition
    ) -> tuple[Ticket | None, Form]:
        """Return the ticket that the command changes (None if it adds a ticket), and a form with the
        unanswered questions of the new ticket type.
        """
        order = access.registration
        form = access.cached_event.event.spec.form
        if isinstance(command, AddTicket):
            return None, replace(form, questions=tuple(ticket_questions(form, [command.ticket_type])))
        # An add-on's answers belong to its ticket.
        ticket_or_addon = active_ticket(order, command.ticket_number)
        ticket = ticket_or_addon
        if ticket_or_addon and ticket_or_addon.addon:
            ticket = active_ticket(order, ticket_or_addon.addon.ticket)
        if ticket_or_addon is None or ticket is None or ticket_or_addon.ticket_type == command.ticket_type:
            return None, Form()
        (personal_data,) = await decrypt_registrations(self._vault, [order])
        answers_by_ticket = {number: answers for number, _, answers in answer_sets(order, personal_data)}
        answers = answers_by_ticket.get(ticket.number, {})
        questions: dict[str, Question] = {}
        for question in ticket_questions(form, [command.ticket_type]):
            condition = question.only_if
            # A question with an empty `asked_with` applies to all ticket types, so it was asked before,
            # unless it depends on a new question.
            if not question.asked_with and not (condition and condition.question in questions):
                continue
            if is_answered(question, answers):
                continue
            if condition is None or condition.question in questions:
                questions[question.key] = question
            elif condition.is_met_by(answers.get(condition.question)):
                # A stored answer meets the condition, and the dialog does not contain that answer.
                questions[question.key] = replace(question, only_if=None)
        return ticket, replace(form, questions=tuple(questions.values()))

    def _render_dialog(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        name: str,
        values: dict[str, str],
        type_key: str,
        form: Form,
        problem: Problem | None = None,
    ) -> HttpResponse:
        pages = self._pages
        event = access.cached_event.event
        fmt = self._pages.formatter(request)
        event = pages.translated(request, replace(event, spec=replace(event.spec, form=form)))
        return pages.page_with_problem(
            request,
            "order_questions.html",
            problem,
            event=event_view(event, fmt.language, fmt.now_ms),
            link=access.link,
            ticket_type=event.spec.ticket_type(type_key),
            action=name,
            sent={
                field: value for field, value in values.items() if not field.startswith(_ANSWER_FIELD_PREFIX)
            },
            values=values,
            errors=faults_by_field(problem, fmt.language),
        )


def _validated_answers(
    access: RegistrationAccess, form: Form, values: Mapping[str, str], language: str
) -> TicketCorrection:
    """The submitted answers, with a placeholder for the ticket's number. Raises `Problem`."""
    answers = parse_form_answers(values, _ANSWER_FIELD_PREFIX, form.questions, QuestionScope.TICKET, language)
    body = convert_body({"seats": [{"number": 1, "answers": answers}]}, ChangeBody)
    if faults := [
        *check_texts("/seats/0/answers", answers),
        *check_answers(form, {}, [answers]),
        *check_limits(form, access.cached_event.event.spec.planned_start, {}, [answers]),
    ]:
        raise invalid_body(*faults)
    return body.tickets[0]
