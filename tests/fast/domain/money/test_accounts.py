"""Checks that random payments, ticket changes and refunds never lose money or count it twice.

Each order has an account that assigns every cent to a pot: price, fee, owed as a refund, undecided (the
organizer has yet to choose between fee and refund) and so on. The journal records the movements between pots,
and `JournalSums` checks that they add up.

Commands go to an in-memory `Partition`, which returns a decision and its facts. Some sequences continue
a recorded one, whose orders have no accounts.
"""

from collections import Counter
from random import Random

import pytest
from msgspec import UNSET

from tests.support.domain.account_laws import JournalSums
from tests.support.domain.conference import TRANSFER
from tests.support.domain.partition import Partition, dummy_payload
from tests.support.domain.recorded import recorded_partition, recorded_values
from tests.support.domain.refunds import REFUND_STEPS, paid_conference
from veltrix.domain import commands
from veltrix.domain.accounts.account import MoneySource, Pot, RefundStatus
from veltrix.domain.commands import Actor
from veltrix.domain.events.event import OnlinePayment, PaymentTerms
from veltrix.domain.history.accounts import account_of
from veltrix.domain.money.orders import order_of, payment_id
from veltrix.domain.orders.registration import PaymentMethod
from veltrix.domain.statement import statement_of

TICKETS, ADDONS = ("std", "student"), ("rust", "dinner")


class RandomWalk:
    """Random payments, changes and refunds at two occurrences. `cash` is the organizer's net income."""

    def __init__(self, seed, recording=None):
        self.random = Random(seed)
        self.journal = JournalSums()
        self.registration_ids = []
        self.payers = {}
        self.payments_without_payer = set()  # a recorded transfer of a ticket does not store who paid
        if recording:
            self.partition = recorded_partition(recording, self.add_recorded_fact)
            self.events, self.cash = list(self.partition.state.events), recorded_values(recording)["cash"]
            return
        self.partition, self.cash = Partition(), 0
        terms = PaymentTerms(at_door=True, transfer=TRANSFER, online=OnlinePayment())
        steps = self.random.choice([REFUND_STEPS, ()])
        # The capacities are so large that neither tickets nor add-ons sell out.
        self.events = [
            paid_conference(
                self.partition, slug=slug, payment=terms, refund_steps=steps, seats=500, places=500
            )
            for slug in "ab"
        ]
        # Start 33 days before the event, shortly before the full refund period ends at 30 days.
        self.partition.now_ms = self.partition.event(self.events[0]).spec.starts_ms() - 33 * 86_400_000

    def send(self, registration, command, actor=Actor.ORGANIZER):
        """Submit a command, and return whether it was accepted."""
        holder = registration.holder if actor is Actor.REGISTRANT else None
        judgement = self.partition.submit(command, registration.event, actor=actor, holder=holder)
        self.record_facts(judgement)
        return judgement.decision.refusal is None

    def record_facts(self, judgement):
        for fact in judgement.facts:
            if fact.registration is not None:
                self.add_fact(self.partition.event(fact.event), fact)

    def add_fact(self, event, fact):
        if not fact.registration.items:
            return
        self.journal.add(event, fact)
        if fact.registration.id not in self.registration_ids:
            self.registration_ids.append(fact.registration.id)
        for entry in fact.entries:
            if entry.payment not in self.payments_without_payer:
                assert self.payers.setdefault(entry.payment, entry.payer) == entry.payer, "payer changed"

    def add_recorded_fact(self, event, fact):
        self.add_fact(event, fact)
        if account := self.journal.accounts.get(fact.registration.id):
            self.payments_without_payer.update(payment.id for payment in account.payments)

    def step(self):
        self.partition.advance_time(self.random.choice([0, 1, 20_000]))
        if len(self.registration_ids) < 2 or self.random.random() < 0.06:
            tickets = self.random.choices(TICKETS, k=self.random.randint(1, 3))
            method = self.random.choice(list(PaymentMethod))
            self.record_facts(
                self.partition.register(self.random.choice(self.events), *tickets, payment=method)
            )
            return
        registration = self.partition.registration(self.random.choice(self.registration_ids[-4:]))
        actions = [self.pay, self.pay, self.change, self.change, self.change, self.refund, self.send_refund]
        self.random.choice([*actions, self.rebook])(registration)

    def sums(self, registration):
        return statement_of(
            self.partition.event(registration.event), self.partition.registration(registration.id)
        )

    def pay(self, registration):
        due_minor = self.sums(registration).due_minor
        source = self.random.choice(list(MoneySource))
        amount_minor = self.random.choice([due_minor, due_minor, due_minor // 3, 1_500]) or 700
        # The number of commands so far makes the payment's id unique.
        reference = payment_id(str(self.partition.envelope_count)) if source is MoneySource.PROVIDER else ""
        if self.send(
            registration,
            commands.RecordPayment(registration.id, registration.person, amount_minor, reference, source),
        ):
            self.cash += amount_minor

    def change(self, registration):
        random = self.random
        registration_id = registration.id
        ticket_number = random.choice(registration.items).number
        person = f"person-{self.partition.envelope_count}"
        transfer = commands.Transfer(
            registration_id, person, dummy_payload("cmd_1"), random.choice([ticket_number, None])
        )
        command = random.choice(
            [
                commands.Cancel(registration_id, random.choice([ticket_number, ticket_number, None])),
                commands.Move(registration_id, ticket_number, random.choice(TICKETS)),
                commands.ChooseAddOn(registration_id, ticket_number, random.choice(ADDONS)),
                commands.ReturnMoney(registration_id, **random.choice([{}, {"keep": True}, {"percent": 15}])),
                commands.ExpireHold(registration_id, registration.hold_number),
                transfer,
                commands.CancelEvent() if random.random() < 0.05 else commands.SettleAccount(registration_id),
            ]
        )
        before = self.totals()
        self.send(registration, command, random.choice([Actor.ORGANIZER, Actor.REGISTRANT]))
        assert command is not transfer or self.totals() == before, "a transfer changes no sum"

    def totals(self):
        """Return the total price and fees, and each payer's undecided and owed amounts."""
        totals = Counter()
        for registration_id in self.registration_ids:
            registration = self.partition.registration(registration_id)
            sums = self.sums(registration)
            totals["total"] += sums.total_minor
            totals["fee"] += sums.fee_minor
            for line in sums.payments:
                totals[line.payment.payer, "undecided"] += line.undecided_minor
                totals[line.payment.payer, "owed"] += line.owed_minor + line.sending_minor
        return +totals

    def refund(self, registration):
        amount_minor = self.random.choice([self.sums(registration).refundable_minor, 1_000]) or 500
        common_args = registration.id, registration.person, amount_minor, MoneySource.BY_HAND
        command = self.random.choice(
            [
                commands.ReversePayment(*common_args),
                commands.RecordRefund(*common_args),
                commands.RecordRefund(*common_args, accept_less=True),
            ]
        )
        if self.send(registration, command):
            self.cash -= amount_minor

    def send_refund(self, registration):
        """Send what is owed to one online payment. Other things may happen before the provider answers."""
        lines = [line for line in self.sums(registration).payments if line.automatic_minor]
        if not lines:
            return
        payment = lines[0].payment.id
        amount_minor = lines[0].automatic_minor
        common_args = registration.id, registration.person, f"refund-{self.partition.envelope_count}"
        money = amount_minor, MoneySource.PROVIDER, payment
        assert self.send(registration, commands.BeginRefund(*common_args, *money, (payment,))), (
            "what is owed can be sent"
        )
        if self.random.random() < 0.5:
            self.change(self.partition.registration(registration.id))
        outcome = self.random.choice([["sent"], ["sent"], ["failed"], ["sent", "failed"]])
        for status in outcome:
            assert self.send(registration, commands.EndRefund(*common_args, RefundStatus(status), *money))
        self.cash -= amount_minor if outcome == ["sent"] else 0

    def rebook(self, old):
        """Move an order to the other occurrence: register there, leave the old one, and carry the money
        over.
        """
        target = self.events[old.event == self.events[0]]
        tickets = old.tickets()
        addons = [item for item in old.active_tickets() if item.addon]
        if not tickets or old.status not in ("held", "confirmed"):
            return
        before = self.totals()
        position_by_number = {ticket.number: position for position, ticket in enumerate(tickets)}
        type_keys = tuple(ticket.ticket_type for ticket in tickets)
        chosen_addons = tuple(
            commands.ChosenAddOn(position_by_number[item.addon.ticket], item.ticket_type) for item in addons
        )
        register = commands.Register(
            old.person, old.payload, type_keys, form_version=1, addons=chosen_addons, order=order_of(old)
        )
        judgement = self.partition.submit(register, target)
        self.record_facts(judgement)
        if judgement.decision.refusal is not None:
            return
        new = self.partition.registration(judgement.decision.subject)
        ticket_numbers = tuple(item.number for item in (*tickets, *addons))
        if not self.send(
            old, commands.LeaveOccurrence(old.id, old.person, new.id, ticket_numbers), Actor.SYSTEM
        ):
            return
        account = self.partition.registration(old.id).account
        ticket_numbers = tuple(ticket.number for ticket in new.items)
        join = commands.JoinOccurrence(
            new.id,
            new.person,
            ticket_numbers,
            account.rebooked,
            confirm=True,
            test_payments=account.test_payments or UNSET,
        )
        assert self.send(new, join, Actor.SYSTEM)
        all_seated = all(item.has_place for item in (*addons, *new.items)) and new.status != "waitlisted"
        if all_seated and self.partition.event(old.event).status != "cancelled":
            assert self.totals() == before, "a rebooking changes no sum"

    def check(self):
        registrations = [
            self.partition.registration(registration_id) for registration_id in self.registration_ids
        ]
        accounts = [
            account_of(self.partition.event(registration.event).spec, registration)
            for registration in registrations
        ]
        assert sum(account.funds_minor(*Pot) for account in accounts) == self.cash
        assert not any(self.journal.transit.values()), "nothing stays in transit"


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("is_recorded", [False, True])
def test_money_is_neither_lost_nor_counted_twice(seed, is_recorded):
    """The rows of each registration add up to its account, and all accounts to what was paid and refunded."""
    walk = RandomWalk(seed * 100, f"walks/{seed:02}" if is_recorded else None)
    walk.check()
    for _ in range(75 if is_recorded else 150):
        walk.step()
        walk.check()


@pytest.mark.parametrize("seed", range(6))
def test_payment_marked_as_test_is_removed_from_all_journal_accounts(seed):
    """Online payments are marked at random times, before or after transfers, rebookings and refunds."""
    walk = RandomWalk(seed)
    marked = set()
    for _ in range(150):
        walk.step()
        accounts = walk.journal.accounts
        online = {
            paid.id
            for account in accounts.values()
            for paid in account.payments
            if paid.source is MoneySource.PROVIDER
        }
        assert online.isdisjoint(marked)
        if online and walk.random.random() < 0.2:
            marked.add(payment := min(online))
            for registration_id in walk.registration_ids:
                walk.send(
                    walk.partition.registration(registration_id),
                    commands.SettleAccount(registration_id, payment),
                    Actor.SYSTEM,
                )
        walk.check()
    assert marked
