"""The feature matrix in tests/support/matrix covers every command and setting of the product.

Each "cell" of the matrix is a test case. It combines a "way" to get a ticket, some event features, and an
"interlude": a change that happens in the meantime.
"""

import re
from itertools import product

import pytest

from tests.support.matrix.axes import APPROVALS, DATE_CHANGES, DRAWS, FEATURES, INTERLUDES, Way, WayOut
from tests.support.matrix.cells import cells_of
from tests.support.matrix.exceptions import differences_of
from tests.support.matrix.model import Model
from tests.support.matrix.origins import PLAIN, SAMPLES
from tests.support.paths import ROOT
from veltrix.domain.commands import KINDS
from veltrix.foundation.schemas.events import EventIn, TicketTypeIn

CELLS = [cell for way in Way for cell in cells_of(way, full=False)]

WAYS_BY_COMMAND = {
    "Register": (
        Way.CHECKOUT,
        Way.INVITATION,
        Way.ORGANIZER_ADDS,
        Way.ALREADY_PAID,
        Way.IMPORT,
        Way.IMPORTED_EXPORT,
        Way.BOX_OFFICE,
        Way.SEVERAL_DATES,
    ),
    "Approve": APPROVALS,
    "ContinuePromotions": (Way.WAITLIST, *DRAWS),
    "VerifyEntry": DRAWS,
    "RevealDraw": DRAWS,
    "RecordPayment": (Way.LATE_PAYMENT,),
    "AddTicket": (Way.ADDED_GUEST, Way.COMPANION),
    "Move": (Way.CHANGE_OF_TYPE,),
    "ChooseAddOn": (Way.ADDED_EXTRA,),
    "Transfer": (Way.TICKET_TRANSFER,),
    "UsePass": (Way.PASS,),
    "JoinOccurrence": DATE_CHANGES,
}
"""The commands that can give someone a ticket, and the ways in the matrix that exercise them."""
WAYS_OUT_BY_COMMAND = {
    "Cancel": (
        WayOut.HOLDER_CANCELS_ORDER,
        WayOut.HOLDER_CANCELS_TICKET,
        WayOut.STAFF_CANCEL_TICKET,
        WayOut.BULK_CANCELLATION,
    ),
    "ReturnMoney": (
        WayOut.PART_OF_PRICE,
        WayOut.PART_OF_CANCELLED_EVENT,
        WayOut.UNUSED_OF_CANCELLED_EVENT,
        WayOut.ALL_OF_CANCELLED_EVENT,
    ),
    "RecordRefund": (WayOut.BOX_OFFICE, WayOut.BOX_OFFICE_OF_CANCELLED_EVENT),
}
OTHER_COMMANDS = {
    "change the event": "CreateEvent ChangeEvent OpenEvent CloseEvent CancelEvent EndEvent DeleteEvent",
    "repair what a release has lost": "RestoreVat",
    "change a day": "MoveDay CancelDay",
    "prepare a draw": "CloseDraw FixRound ConfirmPublication GiveUpBeacon",
    "end an order": "Decline ReleaseHold ExpireHold LeaveOccurrence EndTestMode Withdraw",
    "keep an order's places": "ConfirmHold ExtendHold CorrectHold ChangeSeats CheckIn Remind FollowEvent",
    "count a pass's visits": "ReturnVisit CorrectPass",
    "concern payments": "ReversePayment SettleAccount QuestionPayment OpenPayment ClosePayment IssueInvoice",
    "concern refunds": "RefundDay EndTicket BeginRefund EndRefund RecordDispute",
    "concern personal data": "ChangeAnswers ErasePerson RemoveAttendee AttributeKey",
    "concern the log": "AdoptRules CorrectTime MarkRestored",
}
"""Commands that the matrix need not cover, as space-separated names keyed by the reason."""
OTHER_EVENT_SETTINGS = {
    "are only shown or stored": "slug description venue languages metadata join_url hides_details archived",
    "concern personal data": "attendee_names answers_kept_days",
    "announce a change": "change_note notify full_refund_until",
    "set how long places are held": "holds approval_days transfers_in_time transfer_grace_days",
    "concern the books": "keep_sold_vat separate_invoices",
    "apply after the sale": "returning returning_until check_in_lists",
    "compare several orders, and a cell has one": "one_per_email one_application unpaid_limit",
    "generate access codes": "code_batches",
}
"""Event settings that the matrix need not cover, keyed by the reason."""
OTHER_TYPE_SETTINGS = {
    "are only shown": "title summary",
    "divide the price without changing it": "tax_parts worth_minor",
    "vary a setting that the matrix has": "opens_at needs_approval group",
    "are set by the sale of a pass": "card",
    "need a mailed proof, which `test_buying.py` tries on each way": "membership",
    "narrow the slots of a row, which the matrix has": "entry_hours",
}
"""Ticket type settings that the matrix need not cover, keyed by the reason."""


def names_in(table):
    return set(" ".join(table.values()).split())


def test_every_command_is_in_the_matrix_or_exempt():
    """A new command needs a way in the matrix, or a reason in `OTHER_COMMANDS`."""
    covered = {*WAYS_BY_COMMAND, *WAYS_OUT_BY_COMMAND}
    assert {command.__name__ for command in KINDS.values()} - covered == names_in(OTHER_COMMANDS)
    assert {way for ways in WAYS_BY_COMMAND.values() for way in ways} == set(Way)
    assert {way for ways in WAYS_OUT_BY_COMMAND.values() for way in ways} == set(WayOut)


def test_every_setting_is_in_a_cell_or_declared_irrelevant():
    """A new field of an event or a ticket type needs a feature, an interlude, or a reason above."""
    events = [cell.after.event_body() for cell in CELLS]
    types = [ticket_type for event in events for ticket_type in event["categories"]]
    assert set(EventIn.__struct_encode_fields__).difference(*events) == names_in(OTHER_EVENT_SETTINGS)
    assert set(TicketTypeIn.__struct_encode_fields__).difference(*types) == names_in(OTHER_TYPE_SETTINGS)


def test_every_setting_has_a_sample_for_the_origins():
    """The remaining fields name an event, describe one change, or are set by the sale of a pass."""
    events = [PLAIN | sample for sample in SAMPLES.values()]
    types = [ticket_type for event in events for ticket_type in event["categories"]]
    assert set(EventIn.__struct_encode_fields__).difference(*events) == {
        "slug",
        "change_note",
        "keep_sold_vat",
        "notify",
        "full_refund_until",
    }
    assert set(TicketTypeIn.__struct_encode_fields__).difference(*types) == {"card"}


def test_the_sample_has_all_pairs():
    """Even without `--full`, each feature is tested with each way and each applicable interlude."""
    singles = [cell for cell in CELLS if len(cell.features) == 1]
    assert {(cell.way, *cell.features) for cell in singles} == set(product(Way, FEATURES))
    assert {(cell.way, cell.interlude_name) for cell in CELLS} == set(product(Way, INTERLUDES))
    played = [cell for cell in singles if not Model(cell, differences_of(cell.way)).is_excluded]
    assert {(cell.interlude_name, *cell.features) for cell in played} == {
        (name, feature)
        for name, feature in product(INTERLUDES, FEATURES)
        if INTERLUDES[name].fits((feature,))
    }


def test_the_checkout_has_no_exception():
    """The checkout is the baseline with which all other ways are compared."""
    assert differences_of(Way.CHECKOUT) == set()


@pytest.mark.parametrize("module", ["model", "exceptions", "cells", "axes", "sales"])
def test_the_model_imports_nothing_of_the_product(module):
    """Otherwise a fault in the rules could become the expected result."""
    source = (ROOT / f"tests/support/matrix/{module}.py").read_text(encoding="utf-8")
    imported = set(re.findall(r"(?:from|import) ((?:veltrix|tests)[\w.]*)", source))
    assert imported <= {f"tests.support.matrix.{name}" for name in ("exceptions", "cells", "axes", "sales")}
