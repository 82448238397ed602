"""Generates invoices with random lines, parties and currencies, and lists sample names in non-Latin
scripts.
"""

from msgspec import UNSET

from veltrix.domain.orders.registration import Invoice, InvoiceLine
from veltrix.features.invoices.content import InvoiceBankAccount, InvoiceParty, InvoiceTexts

RATES = [(0,), (1_900,), (700, 1_900), (0, 700, 1_900), (250, 810)]
"""Combinations of VAT rates in basis points: 1,900 is 19%."""
SELLER = InvoiceParty("Harbour & Sons", "Quay Street 1", "20457", "Hamburg", "DE", vat_id="DE123456788")
SELLER_WITHOUT_VAT_ID = InvoiceParty("Small Club", "", "", "Hamburg", "DE", tax_number="22/815/08154")
BUYERS = [
    InvoiceParty("Ada <Lovelace>", country="DE"),
    InvoiceParty("Example Engines Ltd", "1 Example Road", "N1 1AA", "London", "GB", order="PO 7781"),
    InvoiceParty("Example Widgets Inc.", "1 Example Street", "04101", "Portland", "US", vat_id="12-3456789"),
    InvoiceParty("王小明 🎉\u0007", city="Wien", country="AT", vat_id="ATU12345678"),
]
ACCOUNT = InvoiceBankAccount("Harbour", "DE02 1203 0000 0000 2020 51", "BYLADEM1001", "K7WMX-3FA9T")


def any_line(random, number, rate):
    """Return a random invoice line: tickets at one price, or their cancellation fee."""
    # Each line gets its own range of up to 50 ticket numbers.
    ticket_numbers = tuple(range(number * 50, number * 50 + random.choice([1, 1, 2, 5, 50])))
    price_minor = random.choice([0, 1, 333, 9_999, 14_900, random.randrange(10**7)])
    return InvoiceLine(
        f"Ticket {number}", "std", ticket_numbers, price_minor, rate, kept=random.choice([True, UNSET])
    )


def any_invoice(random, currency=""):
    """Return a random invoice or credit note and its texts, in a currency that electronic invoices
    support.
    """
    rates = random.choice(RATES)
    lines = tuple(any_line(random, number, random.choice(rates)) for number in range(random.randint(1, 8)))
    cancels = random.random() < 0.3
    total_minor = sum(line.price_minor * len(line.ticket_numbers) for line in lines)
    invoice = Invoice(
        random.randint(1, 10_000),
        "HC27-",
        "2027-02-28",
        currency or random.choice(["EUR", "CHF", "JPY", "HUF"]),
        lines,
        "Conference",
        "2027-05-20T09:00",
        "2027-05-21T18:00",
        random.choice(["en", "de", "fr"]),
        holder=1,
        paid_minor=random.choice([0, total_minor // 2, total_minor, total_minor + 100]),
        due=random.choice(["2027-03-14", UNSET]),
        cancels=cancels or UNSET,
        about="HC27-0001" if cancels else UNSET,
    )
    texts = InvoiceTexts(
        random.choice([SELLER, SELLER_WITHOUT_VAT_ID]),
        random.choice(BUYERS),
        exempt=random.choice(["", "No VAT under § 19 UStG"]),
        note=random.choice(["", "Thank you"]),
        names={0: "Ada"},
        account=random.choice([None, ACCOUNT]),
    )
    return invoice, texts


NAMES_BY_SCRIPT = {
    "Chinese": "王小明",
    "Japanese": "さくら商事",
    "Korean": "한국전자",
    "Arabic": "مريم",
    "Hebrew": "שלום",
    "Greek": "Αθηνά",
    "Cyrillic": "Наташа",
    "Hindi": "राम",
    "Thai": "สมชาย",
}
