"""Builds the instructions for paying by bank transfer, for pages and mails."""

from __future__ import annotations

from typing import NamedTuple

from veltrix.domain.events.event import BankTransfer, EventSpec
from veltrix.formats.formatting.formats import format_iban
from veltrix.formats.formatting.formatter import Formatter, Instant
from veltrix.formats.texts import texts


class BankTransferView(NamedTuple):
    asked: str
    """The sentence that requests the payment, with amount and deadline."""
    account: BankTransfer
    iban: str
    reference: str
    instructions: str
    deadline: str = ""
    qr: str = ""
    """The SVG of the QR code for banking apps; empty if there is none."""


def describe_transfer(
    spec: EventSpec, reference: str, amount: str, due: Instant | None, fmt: Formatter
) -> BankTransferView | None:
    """Return the instructions, or None if the event takes no bank transfers."""
    account = spec.payment.transfer if spec.payment else None
    if account is None:
        return None
    deadline = "" if due is None else fmt.deadline(due, spec.time_zone, "by")
    request = texts(fmt.language, "pages")["please_transfer"].format(amount=amount, deadline=deadline)
    instructions = account.instructions.best(fmt.language) if account.instructions else ""
    return BankTransferView(
        request.strip(), account, format_iban(account.iban), reference, instructions, deadline
    )
