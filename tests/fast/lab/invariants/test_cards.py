"""The check of cards finds visits without a seat, seats without a visit, and too many visits."""

from dataclasses import replace

import pytest

from tests.support.domain.conference import of_decision
from tests.support.domain.partition import category, event_spec, sealed, under_rules
from tests.support.rules_versions import CARDS
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.event import CardTerms
from veltrix.domain.facts import NumberedFact
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.registration import CardVisit
from veltrix.lab.invariants.cards import check_cards


@pytest.mark.parametrize("rules", [CARDS, NEWEST_RULES])
def test_visits_and_seats_belong_together(rules):
    """Each visit has one seat, and each seat one visit."""
    partition = under_rules(rules)
    spec = event_spec(slug="card", categories=(category("card", card=CardTerms(1, 60, "std")),))
    sale, date = partition.create(spec), partition.create(replace(event_spec(), slug="date"))
    judged = [partition.register(sale, "card")]
    card = of_decision(judged[0])

    def complaints():
        created = [partition.event(sale), partition.event(date)]
        facts = [fact for each in judged for fact in each.facts]
        first = [replace(facts[0], registration=None, event=each.id, event_after=each) for each in created]
        return list(check_cards(NumberedFact(0, 1, 0, "", 0, "", fact) for fact in [*first, *facts]))

    assert complaints() == []
    judged.append(partition.ask(ask.UseCard(card.id, "vis_1", date, 0), sale, actor=Actor.SYSTEM))
    assert complaints() == [f"{card.id}: the visit vis_1 is gone, and nobody has a seat for it"]
    judged.append(partition.register(date, visit=CardVisit("vis_1", card.id)))
    assert complaints() == []
    if rules == NEWEST_RULES:  # the used visit goes along with the pass
        judged.append(
            partition.ask(ask.Transfer(card.id, "bob", sealed("cmd_1"), card.seats[0].number), sale)
        )
        assert (len(judged[-1].facts), complaints()) == (2, [])
    judged.append(partition.register(date, visit=CardVisit("vis_2", card.id)))
    seat = of_decision(judged[-1])
    assert complaints() == [f"{seat.id}: the seat has no visit of {card.id}"]
