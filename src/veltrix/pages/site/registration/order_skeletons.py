"""Caches the order page's view model, so that similar orders do not each have to build it.

Suppose that Ada, Ben and Cy each buy one standard ticket. Their pages differ only in personal values such as
the name and the QR code. With placeholders for those values, all three have the same model, a "skeleton".
Ada's request builds it. Ben's builds it again and gets an identical copy, which proves it safe to share: a
personal value without a placeholder would have made the copies differ. Cy's request then only fills in the
placeholders.

The cache key is the order's "shape": every field except the ones listed here as personal, so a newly added
field becomes part of the key automatically.

The page is not compressed, because it has secret links beside typed text (the BREACH attack).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Any, Final, NamedTuple

from msgspec import UNSET, defstruct

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Funds, ReceivedPayment, TicketCharge
from veltrix.domain.events.event import Event, QuestionKind
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.orders.registration import AddOn, Origin, Registration, Ticket
from veltrix.domain.statement import holder_statement
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.formats.encoding.encryption import Consent, Person
from veltrix.formats.formatting.bank_transfers import BankTransferView
from veltrix.formats.formatting.seat_labels import ticket_seats_label
from veltrix.pages.site.common.payment_view import with_transfer_code
from veltrix.pages.site.common.registration_view import RegistrationPageView, RegistrationViewBuilder
from veltrix.pages.site.common.shared_renderings import MINUTE_MS, SECOND_MS, Placeholders, cache_key_of
from veltrix.pages.site.common.ticket_view import TicketIdentity, TicketView
from veltrix.pages.site.registration.order_page import OrderPage
from veltrix.pages.site.registration.seat_warnings import seat_warnings
from veltrix.pages.site.registration.slot_page import TicketSchedule

_PERSONAL_TEXT_FIELDS: Final = ("name", "email", "lead")
"""The texts of `RegistrationPageView` that differ between buyers. `lead` is the introductory sentence."""
_FREE_TEXT_KINDS: Final = frozenset(map(QuestionKind, ("text", "long_text", "email", "phone", "date")))
"""The kinds of question for which the page depends only on whether there is an answer."""


def _fields_except(struct_type: type, names: str) -> Callable[[Any], object]:
    """Return a function that copies all but the named fields into a struct, which can encode `UNSET`."""
    kept_names = [name for name in struct_type.__annotations__ if name not in names.split()]
    struct = defstruct(struct_type.__name__, kept_names)
    read_fields = attrgetter(*kept_names)
    return lambda value: struct(*read_fields(value))


# Each function returns an object's part of the cache key. The listed fields are left out: they differ
# between similar orders, or `_order_shape` adds them in a normalized form.
_order_key: Final = _fields_except(
    Registration,
    "id arrival person payload items decided_ms changed_ms hold_deadline_ms account origin external_ref "
    "referral first_sold_ms",
)
_ticket_key: Final = _fields_except(Ticket, "number addon seat wished_seat")
_addon_key: Final = _fields_except(AddOn, "ticket arrival")
_account_key: Final = _fields_except(Account, "order charges funds payments")
_funds_key: Final = _fields_except(Funds, "payment ticket_number order")
_payment_key: Final = _fields_except(ReceivedPayment, "id payer reference at_ms")
_charge_key: Final = _fields_except(TicketCharge, "ticket_number order")
_origin_key: Final = _fields_except(Origin, "network mailbox")
_person_key: Final = _fields_except(Person, "name email attendees answers ticket_answers consents")
_consent_key: Final = _fields_except(Consent, "time")


class OrderModel(NamedTuple):
    view: RegistrationPageView
    page: OrderPage
    schedules: list[TicketSchedule]


ModelFactory = Callable[[RegistrationPageView], OrderModel]


class _Skeleton(NamedTuple):
    """A cached model, with the order for which it was built."""

    model: OrderModel
    shared_values: dict[str, object]
    """The values that `Placeholders.insert` replaced, but that this module does not name as personal. In a
    proven skeleton, they are the same for all orders."""
    order_id: str
    built_at_s: int
    is_proven: bool
    """Whether two different orders have produced this same skeleton."""


class OrderSkeletons:
    """The skeleton cache for one translation of an event.

    Models depend on the time, so they expire each second.
    """

    def __init__(self, event: Event, language: str) -> None:
        self._event = event
        self._language = language
        self._free_text_questions = {
            question.key for question in event.spec.form.questions if question.kind in _FREE_TEXT_KINDS
        }
        self._by_shape: dict[bytes, _Skeleton] = {}

    def model(
        self,
        access: RegistrationAccess,
        builder: RegistrationViewBuilder,
        build_model: ModelFactory,
        other_inputs: object,
        placeholders: Placeholders,
        now_ms: int,
    ) -> OrderModel:
        """Return the order's model with placeholders, and store the personal values in `placeholders`.

        `other_inputs` must hold all data that `build_model` reads besides the view, because it becomes part
        of the cache key.
        """
        order = access.registration
        shape = self._shape(access, builder, other_inputs)
        placeholders.name_everywhere("link", access.link)
        for index, number in enumerate(order.item_numbers()):
            placeholders.name_everywhere(f"number{index}", number)
        if shape is None:
            return _with_placeholders(order, builder.view(), build_model, placeholders)
        cached = self._by_shape.get(shape)
        now_s = now_ms // SECOND_MS
        if cached is not None and cached.is_proven and cached.built_at_s == now_s:
            placeholders.numbered.update(cached.shared_values)
            self._fill_placeholders(order, builder, cached.model, placeholders)
            return cached.model
        model = _with_placeholders(order, builder.view(), build_model, placeholders)
        if cached or len(self._by_shape) < limits.PAGES_CACHED:
            shared_values = dict(placeholders.numbered)
            is_proven = (
                cached is not None
                and cached.order_id != order.id
                and (cached.model, cached.shared_values) == (model, shared_values)
            )
            self._by_shape[shape] = _Skeleton(model, shared_values, order.id, now_s, is_proven)
        return model

    def _shape(
        self, access: RegistrationAccess, builder: RegistrationViewBuilder, inputs: object
    ) -> bytes | None:
        """Return the order's cache key, or None if the order cannot share a skeleton."""
        order = access.registration
        person = builder.reader  # who views the page; None if their data is erased or not entered yet
        # `access.ticket_number` is set for a link that shows only one ticket of the order.
        if person is None or access.ticket_number is not None or order.booking or order.former_holders:
            return None
        shapes = _order_shape(order, self._event), self._person_shape(person), builder.personal_data.tickets
        return cache_key_of((shapes, seat_warnings(order, self._event.spec), builder.cache_key(), inputs))

    def _person_shape(self, person: Person) -> object:
        """Return the person's part of the key, in which names and free text count only as given or
        missing.
        """

        def mask_free_text(answers: Mapping[str, object]) -> object:
            return {
                key: bool(value) if key in self._free_text_questions else value
                for key, value in answers.items()
            }

        return (
            _person_key(person),
            [
                attendee and (bool(attendee.name), bool(attendee.email))
                for attendee in (person, *person.attendees)
            ],
            [answers and mask_free_text(answers) for answers in (person.answers, *person.ticket_answers)],
            list(map(_consent_key, person.consents)),
        )

    def _fill_placeholders(
        self,
        order: Registration,
        builder: RegistrationViewBuilder,
        model: OrderModel,
        placeholders: Placeholders,
    ) -> None:
        """Store this order's personal values under the names that `_with_placeholders` gave them."""
        view = model.view
        person = builder.reader
        assert person is not None, "the order has a shape"
        placeholders.named.update(name=person.name, email=person.email, lead=view.lead and builder.lead())
        views_by_placeholder = {str(item.number): item for item in view.tickets}
        for index, item in order.indexed(order.tickets_and_donations(with_ended=True)):
            if ticket_view := views_by_placeholder.get(placeholders.by_value[item.number]):
                # Only a valid ticket has a code.
                identity = builder.ticket_identity(index, item, is_valid=bool(ticket_view.ticket_code))
                _ticket_placeholders(index, identity, placeholders)
        if model.page.seats:  # the label of the reserved seats
            placeholders.name(
                "seats", ticket_seats_label(self._event.spec, order.reserved_seats().values(), self._language)
            )
        if view.payment and view.payment.transfer:
            statement = holder_statement([(self._event, order)])
            transfer = view.payment.transfer._replace(reference=payment_reference(order))
            _transfer_with_placeholders(
                with_transfer_code(transfer, statement.due_minor, statement.currency), placeholders
            )


def _with_placeholders(
    order: Registration, view: RegistrationPageView, build_model: ModelFactory, placeholders: Placeholders
) -> OrderModel:
    """Build the model with placeholders.

    Texts are replaced before `build_model`, which combines them, and ticket numbers after it.
    """
    payment = view.payment
    indexes = {number: index for index, number in enumerate(order.item_numbers())}
    if payment and payment.transfer:
        payment = payment._replace(transfer=_transfer_with_placeholders(payment.transfer, placeholders))
    ticket_views = [
        ticket_view._replace(**_ticket_placeholders(indexes[ticket_view.number], ticket_view, placeholders))
        for ticket_view in view.tickets
    ]
    texts: dict[str, Any] = {
        name: placeholders.name(name, getattr(view, name)) for name in _PERSONAL_TEXT_FIELDS
    }
    view, page, schedules = build_model(view._replace(tickets=ticket_views, payment=payment, **texts))
    page = page._replace(seats=placeholders.name("seats", page.seats))
    return OrderModel(placeholders.insert(view), placeholders.insert(page), schedules)


def _ticket_placeholders(
    index: int, ticket: TicketIdentity | TicketView, placeholders: Placeholders
) -> dict[str, Any]:
    return {
        field: placeholders.name(f"{field}{index}", getattr(ticket, field))
        for field in TicketIdentity._fields
    }


def _transfer_with_placeholders(transfer: BankTransferView, placeholders: Placeholders) -> BankTransferView:
    reference = placeholders.name("reference", transfer.reference)
    return transfer._replace(reference=reference, qr=placeholders.name("transfer", transfer.qr))


def _order_shape(order: Registration, event: Event) -> object:
    """Return the order without personal fields. Tickets 41 and 42 become tickets 0 and 1."""
    numbers = order.item_numbers()
    account = order.account
    return (
        _order_key(order),
        [_ticket_shape(order.item(number), numbers[0]) for number in numbers],
        _round_to_minute(order.decided_ms, event),
        _round_to_minute(order.changed_ms, event),
        None if account is UNSET else _account_shape(account, numbers[0], event),
        None if order.origin is UNSET else _origin_key(order.origin),
    )


def _ticket_shape(ticket: Ticket, first_number: int) -> object:
    addon = None if ticket.addon is UNSET else (_addon_key(ticket.addon), ticket.addon.ticket - first_number)
    return _ticket_key(ticket), ticket.number - first_number, addon, bool(ticket.seat)


def _account_shape(account: Account, first_number: int, event: Event) -> object:
    """Return the order's charges and payments, with ids replaced by how they relate to each other.

    `funds` say which payment pays for which ticket; the number 0 stands for none.
    """
    charges = [
        (_charge_key(charge), charge.ticket_number - first_number, charge.order == account.order)
        for charge in account.charges
    ]
    payment_indexes = {payment.id: index for index, payment in enumerate(account.payments)}
    funds = [
        (
            _funds_key(part),
            payment_indexes.get(part.payment),
            part.ticket_number - first_number if part.ticket_number else None,
            part.order == account.order,
        )
        for part in account.funds
    ]
    payments = [
        (
            _payment_key(payment),
            payment.payer == account.order,
            # A reference that only repeats the id is replaced by True, because ids differ between orders.
            True if payment.reference == payment.id else payment.reference,
            _round_to_minute(payment.at_ms, event),
        )
        for payment in account.payments
    ]
    return _account_key(account), charges, funds, payments


def _round_to_minute(at_ms: int, event: Event) -> int:
    """Round a time down to the minute, so that orders of the same minute share a key.

    Rounding never crosses the event's last change. Times before that change stay exact.
    """
    return min(at_ms, max(at_ms - at_ms % MINUTE_MS, event.changed_ms + 1))
