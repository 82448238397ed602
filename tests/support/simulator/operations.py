"""Lists which mutating API operations the simulator's clients call, and why others are not simulated.

Operations covered by the scripted calls in `errands.toml` are omitted.
"""

from tests.support.platform import Platform
from veltrix.adapters.memory.members import MemoryMembers
from veltrix.ports.registration import ConsolePorts

SIMULATED_OPERATIONS = {
    "holders": "importRegistrations checkIn closeEvent erasePerson moveRegistration transferRegistration",
    "invoices": "savePaymentAccount saveInvoiceDetails writeInvoice returnMoney",
    "conference": "addonsRegistration offerTicket acceptOffer",
    "cards": "withdraw",
    "courses": "declineInvitation moveDay cancelDay",
    "office": "endTicket",
    "draws": "confirmRegistration giveUpBeacon",
    "slots": "cancelSlots",
    "spots": "changeSpots",
    "restore": "settleUnaccountedPayment confirmTransferRefunds",
}
"""Operation ids, keyed by a simulator feature that exercises them."""

SKIPPED_OPERATIONS = {
    "change how pages and documents look": (
        "savePrintDesign saveEventPrintDesign uploadImage saveWebsite saveBranding saveEventBranding "
        "changeLegalTexts saveShortAddress sharePreview endPreview saveInvoicePrefix uploadBlankForm "
        "savePresentation saveSeriesPresentation saveSeriesBranding"
    ),
    "store something that no decision depends on": "changeNote saveDraft removeDraft uploadAnswerFile",
    "submit a part of what `changeEvent` does": (
        "addCategory changeCategory removeCategory addAccessCode changeAccessCode removeAccessCode "
        "addQuestion changeQuestion removeQuestion"
    ),
    "write a file or a measurement": "startExport writeInvoiceBooks startMeasurement",
    "keep membership lists, which no decision reads": (
        "createMembershipList saveMembershipList removeMembershipList addMembership changeMembership "
        "removeMembership uploadMemberships importMemberships"
    ),
    "submit what `changeLaterDates` does, for fewer dates": "closeSeriesPeriod",
    "submit what `erasePerson` does, for each event": "erasePersonEverywhere",
    "submit what the spread of a withdrawn consent does": "withdrawConsent",
    "delete what has no orders": "deleteEvent deleteSeries",
    "grant or revoke access": (
        "createKey revokeKey createDoorLink removeDoor changeMember removeMember revokeInvitation "
        "removePaymentAccount"
    ),
    "check an account outside the books": "checkPaymentAccount continueAccountCheck",
    "need an invoice of an earlier release": "reissueInvoices",
    "need a payment of an earlier release": "markTestPayment",
    "take effect only after weeks": "setNameExpiry countExpiredNames",
    "mail a member's code, and store nothing": "sendMembershipCode",
    "stop work": "stopJob stopMessage stopNews",
    "keep followers, which no decision reads": (
        "saveFollowSettings requestFollowing requestSaleAlert confirmSignUp removeFollower"
    ),
    "configure later mails": (
        "saveTemplate removeTemplate suppress unsuppress reportBounce changePreferences liftMailLimit "
        "saveMailAccount removeMailAccount"
    ),
    "talk SMTP within the request, which is not simulated": "testMailAccount",
    "concern webhooks, which are not simulated": (
        "createEndpoint changeEndpoint removeEndpoint rotateSecret endSecret pingEndpoint enableEndpoint"
    ),
    "end the pauses after a restore, like `openEvent`": "resolveRestore",
}
"""Operation ids, keyed by the reason for skipping them. None issues tickets, moves money or mails guests."""


def names_in(table):
    """Return the set of operation ids in one of the tables above."""
    return set(" ".join(table.values()).split())


def api_router():
    return Platform(console=ConsolePorts(MemoryMembers())).service.app.paths
