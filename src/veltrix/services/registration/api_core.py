"""Lists the core API operations, which most integrations need.

The API documentation is grouped by this list. `tests/fast/api/test_core.py` checks the core operations
against stricter rules than the rest of the API.
"""

from __future__ import annotations

from typing import Final

CORE_TOPICS: Final = {
    "Events": "createEvent listEvents getEvent changeEvent openEvent closeEvent cancelEvent getSeats",
    "Ticket types": "addCategory listCategories getCategory changeCategory removeCategory",
    "Codes": "addAccessCode listAccessCodes getAccessCode changeAccessCode removeAccessCode",
    "Questions": "addQuestion getQuestion changeQuestion removeQuestion",
    "Orders": "register getDecision listRegistrations getRegistration changeRegistration cancelRegistration"
    " getOrder",
    "Payments": "payOnline recordPayment listRegistrationPayments getPayment",
    "Refunds": "refundOnlinePayment getRefund returnMoney",
    "Invoices": "writeInvoice listInvoices getInvoiceFile",
    "Check-in": "checkIn",
    "Changes and webhooks": "pollChanges createEndpoint listEndpoints getEndpoint changeEndpoint"
    " removeEndpoint",
}
"""The space-separated ids of the core operations, by topic."""
CORE: Final = frozenset(" ".join(CORE_TOPICS.values()).split())
