"""Lists the API operations that validate requests less strictly than the OpenAPI description says.

They were released that way, and stay lenient for backward compatibility. Do not add new operations.
"""

from __future__ import annotations

from typing import Final

UNCHECKED_QUERIES: Final = frozenset({
    # These ignore unknown query parameters.
    "acceptOffer", "addonsRegistration", "approveRegistration", "askForAddress", "beginJob", "bookDates",
    "cancelDatesTogether", "cancelDay", "cancelEvent", "cancelRegistration", "changeEndpoint", "changeNote",
    "changePreferences", "changeRegistration", "checkCode", "checkIn", "closeEvent", "confirmAddress",
    "confirmRegistration", "confirmTransferRefunds", "correctCard", "createDoorLink", "createEndpoint",
    "createEvent", "declineRegistration", "deleteEvent", "discardRefundFile", "dismissOnlinePaymentProblem",
    "dismissPaymentQuestion", "erasePerson", "extendRegistration", "getCodeBatch", "getDoors", "getJob",
    "getJobFile", "getOffer", "getUpload", "getUploadedBankStatement", "giveUpBeacon", "importUpload",
    "importUploadedBankStatement", "live", "makeRefundFile", "markRefundFileSent", "markRefundReturned",
    "moveDay", "moveRegistration", "offerTicket", "openEvent", "payOnline", "previewAction", "ready",
    "recordDatesPayment", "recordDoorPayment", "recordPayment", "recordPaymentQuestion",
    "refundOnlinePayment", "releaseRegistration", "removeDoor", "removePaymentAccount",
    "reopenPaymentQuestion", "reportBounce", "returnDatesMoney", "returnMoney", "rotateSecret",
    "saveInvoiceDetails", "saveInvoicePrefix", "savePaymentAccount", "seatsRegistration", "sendMyTickets",
    "sendTickets", "sendTicketsAgain", "settleUnaccountedPayment", "startExport", "stopJob", "suppress",
    "transferRegistration", "uploadBankStatement", "uploadList", "useCard", "withdraw", "writeInvoice",
    "writeInvoiceBooks",
    # These reject unknown query parameters in their handler, after another check.
    "changeEvent", "getDecision", "importBankStatement",
})  # fmt: skip

OPTIONAL_BODIES: Final = frozenset({"beginJob", "payOnline", "writeInvoice"})
"""The operations that accept a request without a body."""
