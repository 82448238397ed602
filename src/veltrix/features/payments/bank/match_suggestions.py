"""Suggests the registration that an unmatched bank transfer is for, by comparing invoice number, payer name
and amount with the registrations that have an amount due."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.bank.unmatched_payments import Part
from veltrix.formats.formatting.name_matching import phonetic_key

_INVOICE_DIGITS: Final = range(9, 3, -1)
"""The possible lengths of an invoice number without its prefix, longest first."""
_NUMBER: Final = re.compile(r"[0-9]{4,}")


class MatchSuggestion(NamedTuple):
    """The registrations that a payment is probably for."""

    parts: tuple[Part, ...] = ()
    """The suggested registrations, each with its share of the amount."""
    matched_by: str = ""
    """What matched: "reference", "name" (also for an invoice number) or "amount". Empty without a match."""
    event: str = ""
    """The id of the first registration's event."""


@dataclass(frozen=True, slots=True)
class Debtor:
    """A registration with an amount due, and the phonetic keys of the words in its holder's name."""

    registration: Registration
    due_minor: int
    name_keys: frozenset[str]
    is_lapsed: bool
    """Whether the registration is an expired hold for a past event, which no payment can restore."""
    first_day: str
    """The earliest booking date of a transfer that is likely to be for the registration."""

    def may_have_paid_on(self, day: str) -> bool:
        return not day or self.first_day <= day


def split_amount(amount_minor: int, due: Iterable[tuple[str, int]]) -> tuple[Part, ...]:
    """Split an amount among registrations, each given with its amount due. The first gets the remainder."""
    parts = []
    remaining_minor = amount_minor
    for registration, due_minor in due:
        part_minor = min(remaining_minor, due_minor)
        parts.append(Part(registration, part_minor))
        remaining_minor -= part_minor
    if parts and remaining_minor:
        parts[0] = Part(parts[0].registration, parts[0].amount_minor + remaining_minor)
    return tuple(part for part in parts if part.amount_minor)


def still_suggested(matched_by: str, parts: Sequence[Part], debts: Mapping[str, int]) -> list[Part]:
    """Return the suggested parts if they still apply, given the amounts due by registration in `debts`.

    A match by name or amount lapses when the amount is no longer due.
    """
    amounts_due = [debts[part.registration] for part in parts]
    if matched_by == "reference":
        return list(parts)
    if matched_by == "amount" and amounts_due != [part.amount_minor for part in parts]:
        return []
    return list(parts) if any(amounts_due) else []


class DebtorIndex:
    """Registrations with an amount due, of any number of events with the same currency."""

    def __init__(self, debtors: Sequence[Debtor]) -> None:
        self._by_amount: dict[int, list[Debtor]] = defaultdict(list)
        self._by_word: dict[str, list[Debtor]] = defaultdict(list)
        self._by_invoice: dict[tuple[str, int], list[Debtor]] = defaultdict(list)
        for debtor in debtors:
            for invoice in debtor.registration.invoices or ():
                if not invoice.received:  # skip the copy that came with a transferred ticket
                    self._by_invoice[_alphanumeric(invoice.full_prefix), invoice.number].append(debtor)
            self._by_amount[debtor.due_minor].append(debtor)
            if debtor.name_keys:
                # All words of a name must match, so indexing the longest is enough.
                self._by_word[max(debtor.name_keys, key=len)].append(debtor)
        self._prefix_lengths = sorted({len(prefix) for prefix, _ in self._by_invoice}, reverse=True)
        self._pair_by_amount: dict[int, list[Debtor]] = {}

    def suggest(self, amount_minor: int, text: str, day: str) -> MatchSuggestion:
        """Suggest the debtors whose invoice number or name is in the text, or else the only debtor or pair
        of debtors that owes exactly this amount. `day` is the booking date, or empty.
        """
        if invoice_matches := self._find_by_invoice_number(text):
            return _suggestion(amount_minor, invoice_matches, "name")
        words = set(phonetic_key(text).split())
        name_matches = [
            debtor for word in words for debtor in self._by_word.get(word, ()) if debtor.name_keys <= words
        ]
        if name_matches:
            name_matches = [debtor for debtor in name_matches if debtor.may_have_paid_on(day)]
            active_matches = [debtor for debtor in name_matches if not debtor.is_lapsed]
            name_matches = active_matches or name_matches
            name_matches.sort(key=lambda debtor: debtor.registration.decided_ms)
            exact_matches = [debtor for debtor in name_matches if debtor.due_minor == amount_minor]
            return _suggestion(amount_minor, exact_matches or name_matches, "name")
        amount_matches = self._find_by_amount(amount_minor)
        if all(debtor.may_have_paid_on(day) for debtor in amount_matches):
            return _suggestion(amount_minor, amount_matches, "amount")
        return MatchSuggestion()

    def _find_by_amount(self, amount_minor: int) -> list[Debtor]:
        if amount_minor in self._by_amount:
            same_amount = self._by_amount[amount_minor]
            return same_amount if len(same_amount) == 1 else []
        if amount_minor not in self._pair_by_amount:
            self._pair_by_amount[amount_minor] = self._find_pair(amount_minor)
        return self._pair_by_amount[amount_minor]

    def _find_by_invoice_number(self, text: str) -> list[Debtor]:
        """Return the debtors whose invoice numbers are in the text.

        Banks and payers drop or change punctuation, and a number's prefix may end with digits.
        """
        debtors = dict[str, Debtor]()
        if not self._by_invoice:
            return []
        for match in _NUMBER.finditer(text):
            preceding_text = _alphanumeric(text[: match.start()])
            for invoice_key in self._possible_invoice_keys(preceding_text, match[0]):
                if invoice_debtors := self._by_invoice.get(invoice_key):
                    debtors.update((debtor.registration.id, debtor) for debtor in invoice_debtors)
                    break
        return list(debtors.values())

    def _possible_invoice_keys(self, preceding_text: str, digits: str) -> Iterator[tuple[str, int]]:
        """Yield each way to read the digits as an invoice's (prefix, number), the longest number first.

        For example, "GALA 270012" may be number 270012 with the prefix "GALA", or number 0012 with "GALA27".
        """
        for number_length in _INVOICE_DIGITS:
            if number_length > len(digits):
                continue
            number = int(digits[-number_length:])
            before_number = preceding_text + digits[:-number_length]
            for prefix_length in self._prefix_lengths:
                if prefix_length:
                    yield before_number[-prefix_length:], number
                elif number_length == len(digits):
                    yield "", number

    def _find_pair(self, amount_minor: int) -> list[Debtor]:
        """Return the two debtors whose debts add up to the amount, or an empty list unless exactly one
        pair does.
        """
        pair: list[Debtor] = []
        for first_minor, debtors in self._by_amount.items():
            other_minor = amount_minor - first_minor
            # The slices take just enough debtors to reveal that there is more than one pair.
            if first_minor == other_minor and len(debtors) > 1:
                pair += debtors[:3]
            elif first_minor < other_minor and other_minor in self._by_amount:
                pair += [*debtors[:2], *self._by_amount[other_minor][:2]]
            if len(pair) > 2:
                return []
        return pair


def _suggestion(amount_minor: int, debtors: Sequence[Debtor], matched_by: str) -> MatchSuggestion:
    if not debtors:
        return MatchSuggestion()
    due = [(debtor.registration.id, debtor.due_minor) for debtor in debtors]
    return MatchSuggestion(split_amount(amount_minor, due), matched_by, debtors[0].registration.event)


def _alphanumeric(text: str) -> str:
    return "".join(filter(str.isalnum, text.casefold()))
