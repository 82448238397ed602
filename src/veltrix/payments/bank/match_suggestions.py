"""Suggests the registration that an unmatched bank transfer is for, by comparing invoice number, payer name
and amount with the registrations that have an amount due."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.registration import SEATED, Registration, RegistrationStatus
from veltrix.formatting.name_matching import phonetic_key
from veltrix.payments.bank.unmatched_payments import Part

_WANTS_PLACES = (RegistrationStatus.WAITLISTED, RegistrationStatus.EXPIRED)


class MatchSuggestion(NamedTuple):
    """For whom a payment probably is, and whether that was found by `reference`, `name` or `amount`."""

    parts: tuple[Part, ...] = ()
    by: str = ""


@dataclass(frozen=True, slots=True)
class Debtor:
    """Somebody who owes money, and the words of their name as they sound."""

    registration: Registration
    owes_minor: int
    words: frozenset[str]


def owes_minor(found: Registration) -> int:
    """What money could still be used for: places that it has, waits for, or had until its time was over."""
    paid_minor = 0 if found.payment is UNSET else found.payment.paid_minor
    if found.status in SEATED:
        return max(0, found.total_minor() - paid_minor)
    if found.status not in _WANTS_PLACES:
        return 0
    return max(0, sum(seat.price_minor for seat in found.active_seats()) - paid_minor)


def shared(amount_minor: int, owed: Iterable[tuple[str, int]]) -> tuple[Part, ...]:
    """An amount for these registrations, each with what it owes. What is left over goes to the first."""
    parts, left_minor = [], amount_minor
    for registration, due_minor in owed:
        part_minor = min(left_minor, due_minor)
        parts.append(Part(registration, part_minor))
        left_minor -= part_minor
    if parts and left_minor:
        parts[0] = Part(parts[0].registration, parts[0].amount_minor + left_minor)
    return tuple(part for part in parts if part.amount_minor)


def still_suggested(by: str, parts: Sequence[Part], debts: Mapping[str, int]) -> list[Part]:
    """A suggestion as long as it holds. A guess ends when the money is no longer owed: `debts` has that by
    registration."""
    owed = [debts[each.registration] for each in parts if each.registration in debts]
    if by == "amount" and owed != [each.amount_minor for each in parts]:
        return []
    return list(parts) if by == "reference" or any(owed) else []


class DebtorIndex:
    """Those of an event who owe money."""

    def __init__(self, debtors: Sequence[Debtor]) -> None:
        self._by_amount: dict[int, list[Debtor]] = defaultdict(list)
        self._by_word: dict[str, list[Debtor]] = defaultdict(list)
        self._by_invoice: dict[str, dict[int, Debtor]] = defaultdict(dict)
        for each in debtors:
            for invoice in each.registration.invoices or ():
                if not invoice.received:
                    self._by_invoice[invoice.prefix][invoice.number] = each
            self._by_amount[each.owes_minor].append(each)
            if each.words:
                self._by_word[max(each.words, key=len)].append(each)

    def suggest(self, amount_minor: int, text: str) -> MatchSuggestion:
        """For whom a payment with this text probably is: somebody whose invoice or name it has, or else the
        only one, or the only two, who owe exactly that."""
        if invoiced := self._invoiced(text):
            return MatchSuggestion(shared(amount_minor, _owed(invoiced)), "name")
        words = set(phonetic_key(text).split())
        named = [each for word in words for each in self._by_word.get(word, ()) if each.words <= words]
        exact = [each for each in named if each.owes_minor == amount_minor]
        if exact:
            return MatchSuggestion((Part(exact[0].registration.id, amount_minor),), "name")
        if named:
            named.sort(key=lambda each: each.registration.arrival)
            return MatchSuggestion(shared(amount_minor, _owed(named)), "name")
        alone = self._by_amount.get(amount_minor, [])
        if len(alone) == 1:
            return MatchSuggestion((Part(alone[0].registration.id, amount_minor),), "amount")
        pair = [] if alone else self._pair(amount_minor)
        return MatchSuggestion(shared(amount_minor, _owed(pair)), "amount") if pair else MatchSuggestion()

    def _invoiced(self, text: str) -> list[Debtor]:
        """Those whose invoices a text names. Banks and people drop or change the signs in a number."""
        found = dict[str, Debtor]()
        for prefix, debtors in self._by_invoice.items():
            loosely = "".join(rf"{each}[\W_]?" for each in prefix if each.isalnum())
            for number in re.findall(rf"{loosely}(\d{{4,9}})(?!\d)", text, re.IGNORECASE):
                if (debtor := debtors.get(int(number))) is not None:
                    found[debtor.registration.id] = debtor
        return list(found.values())

    def _pair(self, amount_minor: int) -> list[Debtor]:
        """The only two who owe this amount together."""
        pairs: list[list[Debtor]] = []
        for first_minor, debtors in self._by_amount.items():
            other_minor = amount_minor - first_minor
            if first_minor == other_minor:
                if len(debtors) > 1:
                    pairs.append(debtors)
            elif first_minor < other_minor and other_minor in self._by_amount:
                pairs.append([*debtors, *self._by_amount[other_minor]])
        return pairs[0] if len(pairs) == 1 and len(pairs[0]) == 2 else []


def _owed(debtors: Iterable[Debtor]) -> list[tuple[str, int]]:
    return [(each.registration.id, each.owes_minor) for each in debtors]
