"""Models the people, cards, bank and cash outside Veltrix.

The random payment scenarios use this model as the ground truth for the platform's figures.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from xml.etree import ElementTree

from tests.payment_doubles.double import Payment
from tests.payment_doubles.mollie import MollieDouble
from tests.payment_doubles.stripe import StripeDouble

SURNAMES = {
    "Ada": "Quillfeather",
    "Bob": "Ravensworth",
    "Cleo": "Thistlewood",
    "Dan": "Underbough",
    "Eve": "Wintergreen",
    "Finn": "Yarrowdale",
    "Gus": "Zimmerholt",
    "Hana": "Pemberlake",
}
"""Distinctive surnames, which cannot appear in a page or mail by accident."""


def iban(account: int) -> str:
    """Return a valid German IBAN. In the checksum, "131400" stands for "DE00" (ISO 13616)."""
    digits = f"37040044{account:010d}"
    return f"DE{98 - int(digits + '131400') % 97:02d}{digits}"


ORGANIZER_IBAN, STRANGER_IBAN = iban(1), iban(666)


def euros(amount_minor: int) -> str:
    return f"{amount_minor / 100:.2f}"


@dataclass(eq=False)
class Purchase:
    """One buyer's order, together with its later ticket transfers and rebookings."""

    people: list[Person] = field(default_factory=list)
    invoice_requested: bool = False
    manual_refunds_minor: int = 0
    """The total refunded by hand, such as in cash.

    It is kept per purchase, because the recipient is unknown.
    """
    parking_payer: Person | None = None
    """The person who added and paid for the purchase's only parking space, an add-on."""
    paid_elsewhere: tuple[str, ...] = ()
    """The ticket types that were paid in another ticketing system."""

    def __str__(self) -> str:
        return f"{self.people[0]}'s purchase"


@dataclass(eq=False)
class Person:
    """A buyer or a later ticket holder. `links` are the private link tokens that the person received."""

    first_name: str
    purchase: Purchase
    addresses: list[str]
    links: list[str] = field(default_factory=list)
    is_group_member: bool = False
    """Whether the person got one place of a group ticket, which stays in its order under their name."""

    def __str__(self) -> str:
        return self.first_name

    @property
    def surname(self) -> str:
        return SURNAMES[self.first_name]

    @property
    def name(self) -> str:
        return f"{self.first_name} {self.surname}"

    @property
    def contact(self) -> dict[str, str]:
        return {"name": self.name, "email": self.addresses[-1]}

    @property
    def accounts(self) -> tuple[str, str]:
        """The IBANs of the person's own account and of one shared with a partner."""
        number = 100 + 2 * list(SURNAMES).index(self.first_name)
        return iban(number), iban(number + 1)

    @property
    def company(self) -> dict[str, str]:
        address = {"street": "2 Road", "postal_code": "10115", "city": "Berlin", "country": "DE"}
        return {"name": f"{self.surname} Ltd", **address}


@dataclass(frozen=True)
class BankTransfer:
    payer: Person
    account_name: str
    account: str
    day: date
    amount_minor: int
    text: str


@dataclass(eq=False)
class RefundFile:
    """A SEPA file that is not marked as sent. `transfers` are known once the bank has executed it."""

    event: str
    id: str
    amount_minor: int
    transfers: list[tuple[str, int]] = field(default_factory=list)

    @property
    def path(self) -> str:
        return f"/v1/events/{self.event}/refund-files/{self.id}"


@dataclass
class Bank:
    """The organizer's account. `outgoing` has the recipient's IBAN and the amount."""

    incoming: list[BankTransfer] = field(default_factory=list)
    outgoing: list[tuple[str, int]] = field(default_factory=list)

    def statement(self, rows: int) -> bytes:
        """Return the latest incoming transfers as CSV."""
        lines = [
            f"{row.day},{euros(row.amount_minor)},EUR,{row.account_name},{row.account},{row.text}"
            for row in self.incoming[-rows:]
        ]
        return "\n".join(["Date,Amount,Currency,Name,IBAN,Purpose", *lines, ""]).encode()

    def execute(self, sepa_file: bytes) -> list[tuple[str, int]]:
        transfers = [
            (node.findtext("{*}CdtrAcct/{*}Id/{*}IBAN"), int(Decimal(node.findtext("{*}Amt/*")) * 100))
            for node in ElementTree.fromstring(sepa_file).iterfind(".//{*}CdtTrfTxInf")
        ]
        self.outgoing += transfers
        return transfers


@dataclass(eq=False)
class CashPayment:
    """A payment that the organizer or a door helper recorded manually.

    Veltrix cannot know who paid, so `payers` lists everybody in the purchase at that time. `refunded_minor`
    is the amount that had been refunded for the purchase by then.
    """

    payers: tuple[Person, ...]
    registration: str
    amount_minor: int
    refunded_minor: int


@dataclass
class World:
    """All money and people of one scenario.

    `card_payers` and `open_pages` map completed and open checkouts to their payer. `compensations` are failed
    refunds paid out in another way. `mistyped_addresses` belong to strangers. `buyers` maps an order to its
    first holder. `unpaid_at_transfer` maps a person to the unpaid registration that they transferred, as it
    was then.
    """

    provider: StripeDouble | MollieDouble
    domain: str
    purchases: list[Purchase] = field(default_factory=list)
    bank: Bank = field(default_factory=Bank)
    refund_files: list[RefundFile] = field(default_factory=list)
    cash: list[CashPayment] = field(default_factory=list)
    card_payers: dict[str, Person] = field(default_factory=dict)
    open_pages: dict[str, Person] = field(default_factory=dict)
    compensations: list[tuple[Person, int]] = field(default_factory=list)
    mistyped_addresses: set[str] = field(default_factory=set)
    buyers: dict[str, Person] = field(default_factory=dict)
    registration_by_reference: dict[str, str] = field(default_factory=dict)
    unpaid_at_transfer: dict[Person, dict] = field(default_factory=dict)
    disputes: dict[str, int] = field(default_factory=dict)
    """The number of refunds that each disputed checkout had when its dispute was opened."""

    @property
    def people(self) -> list[Person]:
        return [person for purchase in self.purchases for person in purchase.people]

    def unused_names(self) -> list[str]:
        used = {person.first_name for person in self.people}
        return [name for name in SURNAMES if name not in used]

    def add_person(self, first_name: str, purchase: Purchase | None = None) -> Person:
        """Add a holder to `purchase`, or a buyer with a new purchase."""
        if purchase is None:
            self.purchases.append(purchase := Purchase())
        person = Person(first_name, purchase, [f"{SURNAMES[first_name].lower()}@{self.domain}"])
        purchase.people.append(person)
        return person

    def find_person(self, text: str) -> Person:
        """Return the person with this name, company or e-mail address."""
        (person,) = (person for person in self.people if person.surname.lower() in text.lower())
        return person

    def account_owner(self, account: str) -> Person | None:
        return next((person for person in self.people if account in person.accounts), None)

    def card_payments(self, *people: Person) -> Iterator[Payment]:
        return (
            self.provider.payments[session] for session, payer in self.card_payers.items() if payer in people
        )

    def card_payer(self, payment_id: str) -> Person:
        """Return the person who made the online payment with this Veltrix id."""
        payers = {
            self.provider.payment_id(self.provider.payments[session]): payer
            for session, payer in self.card_payers.items()
        }
        return payers[payment_id]

    def paid_by_card(self, *people: Person) -> int:
        return sum(map(self.provider.minor, self.card_payments(*people)))

    def refunded_to_card(self, *people: Person) -> int:
        return sum(self.provider.minor(payment, payment.refunded) for payment in self.card_payments(*people))

    def waiting_for_balance(self, *people: Person) -> int:
        """Return the part of `refunded_to_card` that the provider has not sent."""
        return sum(self.provider.minor(payment, payment.queued) for payment in self.card_payments(*people))

    def charged_back(self, payment: Payment) -> int:
        return self.provider.minor(payment) if payment.disputed and payment.dispute_status != "won" else 0

    def paid_by_bank(self, *people: Person) -> int:
        return sum(row.amount_minor for row in self.bank.incoming if row.payer in people)

    def paid_by(self, *people: Person) -> int:
        """Sum these people's payments, including all cash that may have been theirs."""
        in_cash = sum(payment.amount_minor for payment in self.cash if set(payment.payers) & set(people))
        return self.paid_by_card(*people) + self.paid_by_bank(*people) + in_cash

    def refunded_to(self, *people: Person) -> int:
        """Sum the refunds to these people, excluding manual refunds."""
        by_bank = sum(minor for account, minor in self.bank.outgoing if self.account_owner(account) in people)
        compensated = sum(minor for payer, minor in self.compensations if payer in people)
        return self.refunded_to_card(*people) + by_bank + compensated

    def refunded_for(self, purchase: Purchase) -> int:
        return self.refunded_to(*purchase.people) + purchase.manual_refunds_minor

    def kept_for(self, purchase: Purchase) -> int:
        """Return what the organizer really has, before chargebacks."""
        return self.paid_by(*purchase.people) - self.refunded_for(purchase)
