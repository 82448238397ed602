"""The checks of money find what they are for."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.support.domain.partition import sealed
from tests.support.invariants.books import Books
from veltrix.domain import commands as ask
from veltrix.domain.commands import Actor
from veltrix.domain.facts import FactKind
from veltrix.domain.limits import NEWEST_RULES
from veltrix.lab.invariants.money import check_cancelled_events


@pytest.fixture
def books() -> Books:
    """An event without registrations."""
    return Books()


def test_good_books_are_good(books: Books):
    """Paid for two, passed on, given back: nothing to say."""
    anna = books.comes("std", "std")
    books.asks(ask.Transfer(anna.id, "cleo", sealed("cmd_1"), anna.seats[1].number))
    books.pays(anna, 200)
    books.pays(anna, -50)
    assert books.complaints() == ""


def test_money_that_nobody_sent(books: Books):
    """What people have is what was recorded."""
    books.pays(books.comes("std"), 100)
    books.recorded = dict.fromkeys(books.recorded, 60)
    assert "recorded 60, and people have 100 more" in books.complaints()


def test_a_seat_that_was_almost_paid(books: Books):
    """The clock does not take it."""
    anna = books.comes("std")
    books.pays(anna, 95)
    books.partition.later(14 * 24 * 3600)
    books.asks(ask.ExpireHold(anna.id, 1), actor=Actor.SYSTEM)
    assert books.complaints() == ""
    lost = books.complaints(lambda fact: replace(fact, kind=FactKind.REGISTRATION_EXPIRED))
    assert "the seat is lost, although 95 of 100 is paid" in lost


def test_a_ticket_with_two_owners(books: Books):
    """A giver does not keep what was passed on."""
    anna = books.comes("std", "std")
    books.asks(ask.Transfer(anna.id, "cleo", sealed("cmd_1"), anna.seats[1].number))
    del books.facts[-1]
    assert "was passed on, and nobody has it" in books.complaints()
    kept = books.complaints(lambda fact: replace(fact, registration=anna))
    assert "was passed on, and its giver has it" in kept


def test_charges_for_a_cancelled_event():
    """They count until the account is settled."""
    books = Books(NEWEST_RULES)
    anna = books.comes("std")
    books.asks(ask.CancelEvent())
    assert list(check_cancelled_events(books.facts)) == [
        f"{anna.id} is still charged 100 for a cancelled event"
    ]
    books.asks(ask.SettleAccount(anna.id), actor=Actor.SYSTEM)
    assert not list(check_cancelled_events(books.facts))
