"""Tests of `check_passes`, which verifies that each used visit of a multi-visit pass matches exactly one
ticket.

A pass is sold through an event of its own. A visit takes two commands: one deducts it from the pass, and one
registers for the date. The check reads their facts.
"""

from tests.support.domain.conference import registration_after
from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import PassTerms
from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import PassVisit
from veltrix.domain.values import replace
from veltrix.lab.invariants.passes import check_passes


def test_visit_without_ticket_and_ticket_without_visit_are_reported():
    partition = Partition()
    spec = event_spec(
        slug="card",
        ticket_types=(
            make_ticket_type("card", pass_terms=PassTerms(visits=1, months=60, visit_ticket_type="std")),
        ),
    )
    pass_event, date = partition.create(spec), partition.create(replace(event_spec(), slug="date"))
    judgements = [partition.register(pass_event, "card")]
    visit_pass = registration_after(judgements[0])

    def violations():
        events = [partition.event(pass_event), partition.event(date)]
        facts = [fact for judgement in judgements for fact in judgement.facts]
        event_facts = [
            replace(facts[0], registration=None, event=event.id, event_after=event) for event in events
        ]
        return list(
            check_passes(
                NumberedFact(partition=0, seq=1, offset=0, command="", log_time_ms=0, trace="", fact=fact)
                for fact in [*event_facts, *facts]
            )
        )

    assert violations() == []
    judgements.append(
        partition.submit(
            commands.UsePass(visit_pass.id, "vis_1", date, starts_ms=0), pass_event, actor=Actor.SYSTEM
        )
    )
    assert violations() == [f"{visit_pass.id}: the visit vis_1 is gone, and nobody has a seat for it"]
    judgements.append(partition.register(date, visit=PassVisit("vis_1", visit_pass.id)))
    assert violations() == []
    transfer = commands.Transfer(visit_pass.id, "bob", dummy_payload("cmd_1"), visit_pass.items[0].number)
    judgements.append(partition.submit(transfer, pass_event))  # the used visit goes along with the pass
    assert (len(judgements[-1].facts), violations()) == (2, [])
    judgements.append(partition.register(date, visit=PassVisit("vis_2", visit_pass.id)))
    unbacked_order = registration_after(judgements[-1])
    assert violations() == [f"{unbacked_order.id}: the seat has no visit of {visit_pass.id}"]
