"""Checks that the simulator covers every mutating API operation and every way to get a ticket.

The simulator runs the platform under random traffic and faults. Its traffic comes from built-in clients
(`FEATURES`) and from "errands", the scripted sequences of API calls in lab/simulator/errands.toml. `Way`
lists the ways to get a ticket.
"""

from tests.support.matrix.axes import DRAWS, Way
from tests.support.simulator.operations import SIMULATED_OPERATIONS, SKIPPED_OPERATIONS, api_router, names_in
from veltrix.foundation.web.operations import Idempotency
from veltrix.lab.simulator.errands import load_script
from veltrix.lab.simulator.explore import FEATURES

WAYS_BY_ERRAND_OR_FEATURE = {
    "uploaded_list": (Way.IMPORT, Way.IMPORTED_EXPORT),
    "added_guest": (Way.ADDED_GUEST,),
    "companion": (Way.INVITATION, Way.COMPANION),
    "approval_after_declining": (Way.APPROVAL_AFTER_DECLINING,),
    "change_of_date_by_staff": (Way.CHANGE_OF_DATE_BY_STAFF,),
    "door_refund": (Way.BOX_OFFICE,),
    "holders": (Way.CHECKOUT, Way.WAITLIST, Way.CHANGE_OF_TYPE, Way.TICKET_TRANSFER),
    "conference": (Way.ADDED_EXTRA,),
    "courses": (Way.ORGANIZER_ADDS, Way.ALREADY_PAID, Way.APPROVAL, Way.LATE_PAYMENT),
    "draws": DRAWS,
    "bookings": (Way.SEVERAL_DATES,),
    "cards": (Way.PASS,),
    "rebookings": (Way.CHANGE_OF_DATE,),
}


def test_every_changing_operation_is_simulated_or_has_a_reason():
    """An operation that gives out tickets, moves money or sends mail needs a step in
    lab/simulator/errands.toml. Any other needs a reason in `SKIPPED_OPERATIONS`."""
    changing = {
        operation.name
        for route in api_router().routes
        for operation in route.operations.values()
        if operation.documented
        and operation.method not in ("GET", "OPTIONS")
        and operation.idempotency is not Idempotency.READ_ONLY
    }
    in_errands = {step.call for name in load_script().errands for step in load_script().steps(name)}
    assert changing - in_errands - names_in(SIMULATED_OPERATIONS) == names_in(SKIPPED_OPERATIONS)


def test_every_way_to_a_ticket_is_simulated():
    """A new member of `Way` needs an errand or a feature in the table above."""
    assert {way for ways in WAYS_BY_ERRAND_OR_FEATURE.values() for way in ways} == set(Way)
    assert WAYS_BY_ERRAND_OR_FEATURE.keys() <= load_script().errands.keys() | FEATURES.keys()
