"""Scenarios in which every operation of the API succeeds once. Each takes a `Walk` (`walking.py`).

`walk(name, body, other)` calls a mutating operation by its OpenAPI id, and `walk.read` calls read-only ones.
`body` defaults to the documented example, and `other` is a second valid body for tests that need one.
`public=True` omits the API key. Other keywords are path parameters, such as `ref` for a registration, which
`walk` remembers for later calls.
"""

import asyncio
import json

import msgspec

from tests.payment_doubles import stripe
from tests.support.api.walking import with_stripe
from tests.support.console.browsing import mails
from tests.support.draws import open_draw
from tests.support.filling.organizers import picture
from tests.support.followers import mailed_proof
from tests.support.invoices.business import COMPANY, SELLER
from tests.support.memberships.buying import club_event, code_in, create_club, member_mails
from tests.support.messaging.bounces import NOTICE, dsn, recipient_status
from tests.support.payments import refunds, shop
from tests.support.payments.questions import StatementImporter, statement
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.planning import CALIBRATION
from tests.support.platform import EVENT, POLL_S, order_body
from tests.support.seats import THEATRE, seat_change_body
from tests.support.series.bookings import booking_body
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import OFFER, buy_pass
from tests.support.series.series import fetch_dates
from tests.support.site.camp import CAMP, PDF, child, family
from tests.support.site.links import link_in
from tests.support.site.my_tickets import ticket_link_tokens
from tests.support.slots import MUSEUM, slot_order_body
from veltrix.features.payments.online.unaccounted import Unaccounted, UnaccountedKind, derived_id
from veltrix.features.planning.store import save_calibration
from veltrix.formats.encoding.encryption import Person
from veltrix.ports.notification.notices import Notice, PlannedNotices

BO, CY = ({"contact": order_body(name)["contact"]} for name in ("Bo", "Cy"))
AMPLE_CAPACITY = {"pools": [{"key": "main", "capacity": 50}]}


async def events(walk):
    event = (await walk("createEvent", EVENT, EVENT | {"venue": "Hall"}))["id"]
    await walk("changeEvent", other={"venue": "Hall"}, event=event)
    await walk.read("listEvents", "getEvent", "getSeats", "getPreview", "previewEvent", "getEventBranding")
    await walk.read("getEventPrintDesign", "getShortAddress", "getInvoicePrefix")
    for name in "sharePreview", "endPreview", "saveEventBranding", "saveEventPrintDesign", "saveShortAddress":
        await walk(name)
    await walk("savePresentation")
    await walk.read("getPresentation")
    await walk("startMeasurement")
    await save_calibration(walk.platform.documents, CALIBRATION)
    await walk.read("getPlan")
    for name in "saveInvoicePrefix", "openEvent", "closeEvent", "cancelEvent":
        await walk(name)
    await walk(
        "deleteEvent",
        event=(await walk.platform.organizer.post("/v1/events", json=EVENT | {"slug": "b"})).json()["id"],
    )


async def event_parts(walk):
    walk.params["event"] = (await walk.platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
    for name, parameter, id_field, other_body in [
        ("Category", "category", "key", {"key": "child"}),
        ("AccessCode", "code", "id", {"code": "PRESS-2031"}),
        ("Question", "question", "key", {"key": "age", "label": "Age"}),
    ]:
        walk.params[parameter] = (await walk(f"add{name}", other=other_body))[id_field]
        await walk.read(f"get{name}", "listCategories", "listAccessCodes")
        await walk(f"change{name}", other=other_body)
        await walk(f"remove{name}")


async def answer_files(walk):
    event = await walk.platform.open_event(**CAMP)
    answer = (await walk("uploadAnswerFile", PDF, event=event))["answer"]
    created = (await walk.platform.register(event, family(child(consent=answer), child("Ben")))).json()[
        "registration"
    ]
    await walk.read("getAnswerFileSummary", "downloadAnswerFiles")
    query = {"question": "consent", "seat": created["seats"][0]["number"]}
    await walk.read("downloadAnswerFile", query=query, ref=created["id"])


async def days(walk):
    rule = {"starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T22:00", "rule": "FREQ=WEEKLY;COUNT=3"}
    times = {"starts_at": rule["starts_at"], "ends_at": "2031-10-18T22:00"}
    walk.params["event"] = await walk.platform.open_event(**TRANSFER_PAYMENT, **times, days=rule)
    await walk.register("Ada", payment="transfer")
    await walk.read("getDayImpact", "listAttendance", "getCancellationImpact", day="day-2")
    await walk("moveDay", other={"starts_at": "2031-10-13T19:00", "ends_at": "2031-10-13T22:00"}, day="day-2")
    await walk.platform.organizer.post(f"/v1/registrations/{walk.params['ref']}/confirm", json={})
    await walk("endTicket", other={"seat": 1, "from_day": "day-3"})
    await walk("cancelDay", other={"refund": False})
    walk.params["event"] = await walk.platform.open_event(**MUSEUM)
    await walk.platform.register(walk.params["event"], slot_order_body("Ada", "entry/1", "roof/1"))
    await walk.read("listSlots", "listSlotBookings")
    await walk("cancelSlots", other={"slots": ["tour/2"]})
    await walk("activateCodes")
    await walk("reissueInvoices")
    await walk.read("getRescheduleImpact", "getPostponeImpact")
    await walk("postponeEvent", other={"notify": False})
    await walk("rescheduleEvent", other={"starts_at": "2031-10-12T19:00"})


async def reserved_seats(walk):
    walk.params["event"] = await walk.platform.open_event(**THEATRE)
    await walk.register("Ada")
    await walk("changeSpots", other=seat_change_body("C/2"))
    await walk.read("getSpots")


async def registrations(walk):
    ticket_types = [
        *EVENT["categories"],
        {"key": "lunch", "title": "Lunch", "addon_to": [], "price": OFFER["price"]},
    ]
    event = await walk.platform.open_event(**AMPLE_CAPACITY, **TRANSFER_PAYMENT, categories=ticket_types)
    created = await walk(
        "register", order_body(payment="transfer"), order_body("Bo"), public=True, event=event
    )
    await walk("extendRegistration", other={"ttl_s": 800}, ref=created["registration"]["id"])
    await walk("confirmRegistration", other={"external_ref": "4711"})
    await walk("moveRegistration", {"seat": 1, "category": "vip"}, {"seat": 1, "category": "std"})
    await walk("addonsRegistration", {"seat": 1, "category": "lunch"}, {"seat": 2, "category": "lunch"})
    await walk("seatsRegistration", {"category": "std"}, {"category": "vip"})
    await walk("changeRegistration", other={"contact": {"name": "Ada Byron"}})
    await walk.read("getRegistration", "listRegistrations", "getNote", "getHistory", "getPreferences")
    await walk.read("getSummary", "getReport", "exportRegistration", "listChanges", "listPayments")
    await walk.read("exportPerson", "getPerson", "listRefundsDue", query={"email": "ada@example.org"})
    for name in "changeNote", "changePreferences", "sendTicketsAgain":
        await walk(name)
    await walk("transferRegistration", BO, CY)
    await walk("cancelRegistration", other={"seat": 1})
    await walk.register("Di", payment="transfer")
    await walk("releaseRegistration")
    await walk("erasePerson", {"email": "di@example.org"}, {"email": "bo@example.org"})
    await walk.read("listPeople")
    await walk("erasePersonEverywhere", {"email": "di@example.org"}, {"email": "bo@example.org"})


async def consents(walk):
    questions = [{"key": key, "label": key, "kind": "permission"} for key in ("photos", "news")]
    event = await walk.platform.open_event(form={"questions": questions})
    placed = await walk.platform.register(event, order_body("Ada", answers={"photos": True, "news": True}))
    consent = {"email": "ada@example.org", "registration": placed.json()["registration"]["id"]}
    await walk("withdrawConsent", consent | {"key": "photos"}, consent | {"key": "news"})


async def applications(walk):
    walk.params["event"] = await walk.platform.open_event(needs_approval=True)
    await walk.register("Fay")
    await walk("approveRegistration", other={"ahead_of_waitlist": True})
    await walk.register("Gus")
    await walk("declineRegistration", other={"note": "Next time."})


async def draws(walk):
    draw = await open_draw(walk.platform)
    await draw.make_beacon_overdue()
    await walk("giveUpBeacon", event=draw.event)
    await draw.finish()
    await walk.read("getDrawProof", "getDrawEntries", "getDrawResults", "getBeaconStatus")


async def holders(walk):
    walk.params["event"] = await walk.platform.open_event(**TRANSFER_PAYMENT)
    link = (await walk.register("Ed", tickets=2, payment="at_door"))["link"]
    await walk("askForAddress", {"email": "edward@example.org"}, public=True, ref=link)
    mail_token = link_in(mails(walk.platform)[-1][1]).removeprefix("/a/")
    link = (await walk("confirmAddress", public=True, proof=mail_token))["link"]
    offer = await walk("offerTicket", {"seat": 2}, public=True, ref=link)
    await walk.read("getOffer", offer=offer["offer"])
    await walk("acceptOffer", CY, BO, public=True, offer=offer["offer"])
    await walk.platform.service.foundation.combined_mails.send(
        "acme", walk.params["event"], Person("Cy", "cy@example.org")
    )
    (mail_token,) = ticket_link_tokens(walk.platform)
    await walk.read("getMailboxTickets", proof=mail_token)
    await walk("liftMailLimit", public=True, proof=mail_token)
    for name in "sendTickets", "sendMyTickets":
        await walk(name, {"email": "cy@example.org"}, public=True)


async def followers(walk):
    await walk("saveFollowSettings")
    await walk("requestFollowing", public=True, organizer="acme")
    await walk("confirmSignUp", public=True, proof=await mailed_proof(walk.platform))
    event = await walk.platform.open_event(windows=[{"opens_at": "2031-04-30T10:00:00+02:00"}])
    await walk("requestSaleAlert", public=True, event=event)
    await walk("confirmSignUp", public=True, proof=await mailed_proof(walk.platform))
    await walk.read("getFollowSettings", "listFollowers", "listSaleAlerts")
    await walk.read("getSaleAlerts", event=event)
    (follower,) = (await walk.platform.organizer.get("/v1/followers")).json()["items"]
    await walk("removeFollower", follower=follower["id"])


async def membership_proofs(walk):
    await create_club(walk.platform, "ada@example.org")
    walk.params["event"] = await walk.platform.open_event(**club_event())
    await walk("sendMembershipCode", public=True)
    entered = {"email": "ada@example.org", "code": code_in((await member_mails(walk.platform))[-1][1])}
    await walk.read("proveMembership", body=entered)


async def door(walk):
    walk.params["event"] = await walk.platform.open_event(**TRANSFER_PAYMENT)
    created = (await walk.register("Ada", payment="at_door"))["registration"]
    cash = {"registration": created["id"], "amount_minor": 2500, "scan_id": "scan-0001"}
    await walk("recordDoorPayment", cash, cash | {"amount_minor": 1})
    scan = {"ticket": created["seats"][0]["ticket"], "scan_id": "scan-0002"}
    await walk("checkIn", scan, scan | {"undo": True})
    walk.params["event"] = await walk.platform.open_event(**TRANSFER_PAYMENT)
    basket = {"seats": [{"category": "std"}] * 2, "scan_id": "scan-0004", "paid_by": "terminal"}
    sold = await walk("sellAtDoor", basket, basket | {"paid_by": "at_door"})
    await walk("refundAtDoor", *({"ticket": code, "scan_id": "scan-0005"} for code in sold["codes"]))
    await walk.read("getDoorSale", "getDoorSummary", sale=sold["registration"])
    undo = {"scan_id": "scan-0006"}
    await walk("undoDoorSale", undo, undo | {"paid_minor": 1}, sale=sold["registration"])
    link = await walk("createDoorLink")
    await walk.read("listTickets", "getDoors", "listDoorLinks")
    await walk("removeDoor", door=link["id"])


async def jobs(walk):
    rows = [json.dumps(order_body(name)) for name in ("Ada", "Bo")]
    await walk("importRegistrations", *rows, event=await walk.platform.open_event())
    await walk.read("readSeatingPlan", body="Row,Seat\nA,1\n")
    upload = await walk("uploadList", "name,email\nCy,cy@example.org\n")
    columns = {"columns": {"A": "name", "B": "email"}, "category": "std"}
    await walk("beginJob", job=(await walk("importUpload", columns, upload=upload["id"]))["id"])
    await walk.read("getUpload", upload=upload["id"])
    await walk.read("listJobs", "getJob", "getJobReport", "listStalledWork", "listTasks", "searchOrders")
    await walk("stopJob", job=(await walk("previewAction"))["id"])
    await walk.read("getJobFile", job=(await walk("startExport", {"format": "csv"}))["id"])
    await walk("writeInvoiceBooks", {"month": "2031-02"})


async def organizers(walk):
    for name in "saveBranding", "saveWebsite", "savePrintDesign", "saveInvoiceDetails":
        await walk(name)
    await walk("uploadImage", picture("red"))
    await walk("uploadBlankForm", PDF)
    for draft in "c" * 32, "d" * 32:
        await walk("saveDraft", draft=draft)
    await walk.read(
        "getBranding", "getWebsite", "getPrintDesign", "getInvoiceDetails", "getDraft", "listDrafts"
    )
    await walk("removeDraft")
    await walk("revokeKey", key=(await walk("createKey"))["key"]["id"])
    await walk("changeMember", member=(await walk("inviteMember"))["member"]["id"])
    await walk.read("listKeys", "listMembers", "getMember")
    await walk("createSignInLink")
    await walk("removeMember")


async def memberships(walk):
    await walk("createMembershipList", {"name": "Friends"})
    await walk("saveMembershipList", membership_list=(await walk("createMembershipList"))["id"])
    upload = await walk("uploadMemberships", "Name,E-mail\nCy,cy@example.org\n")
    await walk.read("previewMembershipImport", upload=upload["id"])
    await walk("importMemberships", upload=upload["id"])
    await walk("changeMembership", membership=(await walk("addMembership"))["id"])
    await walk.read("listMembershipLists", "getMembershipList")
    await walk.read("listMemberships", "getMembership", "exportMemberships")
    await walk("removeMembership")
    await walk("removeMembershipList")


async def messaging(walk):
    endpoint = (await walk("createEndpoint"))["endpoint"]
    await walk("rotateSecret", endpoint=endpoint["id"])
    await walk.read("listEndpoints", "getEndpoint")
    await walk("endSecret", secret=endpoint["secrets"][0]["id"])
    for name in "changeEndpoint", "pingEndpoint", "enableEndpoint", "removeEndpoint", "replayNotices":
        await walk(name)
    await walk("releaseNotices")
    suppression = await walk("suppress")
    await walk.read("listSuppressions")
    await walk("unsuppress", address=suppression["address"])
    await walk("saveTemplate", kind="reminder", locale="en")
    await walk.read("listTemplates", "getTemplate", "previewTemplate")
    await walk("testTemplate")
    await walk("removeTemplate")
    message = await walk("createMessage", event=await walk.platform.open_event())
    await walk("changeMessage", message=message["message"]["id"])
    await walk.read("listMessages", "getMessage", "previewMessage", "findEarlierPeople")
    await walk("testMessage")
    await walk("stopMessage")
    news = await walk("createNews")
    await walk("changeNews", message=news["message"]["id"])
    await walk.read("listNews", "getNews", "previewNews", "listNewsEvents")
    await walk("testNews")
    await walk("stopNews")


async def invitations(walk):
    walk.params["event"] = event = await walk.platform.open_event()
    await walk.read("previewInvitations")
    await walk("invite")
    await walk("remindInvitees")
    await walk.read("listInvitations", "exportInvitations")
    (newest, _) = (await walk.platform.organizer.get(f"/v1/events/{event}/invitations")).json()["items"]
    await walk("declineInvitation", public=True, invitation=newest["url"].rpartition("/")[2])
    await walk.read("getInvitation")
    await walk("revokeInvitation", invitee="1")


async def bounces(walk):
    walk.params["event"] = event = await walk.platform.open_event()
    stored = await walk.platform.ledger.registration((await walk.register("Ada"))["registration"]["id"])
    kind = "registration.confirmed"
    key_id = stored.payload.key_id
    seq = await walk.platform.notices.position(0) + 1
    notice = Notice(
        id=NOTICE, organizer="acme", event=event, partition=0, seq=seq, kind=kind, registration=stored.id,
        recipient=stored.person, channel="email", key_id=key_id, created_ms=1,
    )  # fmt: skip
    await walk.platform.notices.record(0, seq - 1, seq, PlannedNotices(notices=[notice]))
    assert (await walk("reportBounce", dsn(recipient_status())))["suppressed"]
    await walk.read("listBounces", "listNotices", "getNotice", notice=NOTICE)


async def series(walk):
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    first_event = await walk.platform.open_event(
        **times, **AMPLE_CAPACITY, payment={"at_door": True}, returning=True
    )
    created = await walk("createSeries", {"event": first_event, "rule": "FREQ=WEEKLY;COUNT=4"})
    await walk("changeSeries", {"changeable_until": 24}, series=created["id"])
    event_ids = [occurrence["event"] for occurrence in await fetch_dates(walk.platform, created["id"])]
    link = (await walk("bookDates", booking_body(event_ids[:2]), public=True))["dates"][0]["link"]
    await walk(
        "recordDatesPayment",
        {"amount_minor": 5000},
        ref=(await fetch_registration(walk.platform, link))["id"],
    )
    await walk.read("listDatesTogether", "listSeries", "getSeries", "listSeriesDates", "getSeriesMoney")
    await walk("saveSeriesPresentation")
    await walk("saveSeriesBranding")
    await walk.read("exportSeries", "getSeriesPresentation", "getSeriesBranding")
    await walk.read("getPublicSeries", "listPublicSeriesDates", organizer="acme")
    await walk.read("previewLaterDates", "getSeriesRescheduleImpact", query={"event": first_event})
    await walk("cancelDatesTogether")
    await walk("returnDatesMoney")
    walk.params["event"] = first_event
    link = (await walk.register("Bo"))["link"]
    await walk.read("listOtherDates")
    await walk("takeOtherDate", {"event": event_ids[1]}, public=True, ref=link)
    link = await buy_pass(walk.platform, (await walk("offerCard", OFFER))["event"], "Cy")
    await walk("useCard", {"event": event_ids[2]}, public=True, ref=link)
    await walk.read("readCard", "getCards")
    await walk("correctCard", other={"more": 2}, ref=(await fetch_registration(walk.platform, link))["id"])
    await walk("withdraw", public=True, ref=link)
    period = {"from": "2031-12-24", "to": "2032-01-06"}
    await walk.read("getSeriesClosureImpact", query=period)
    await walk("closeSeriesPeriod", period)
    await walk("changeLaterDates", {"event": event_ids[3], "what": "cancel"})
    await walk("deleteSeries")


async def bank_statements(walk):
    walk.params["event"] = await walk.platform.open_event(**AMPLE_CAPACITY, **TRANSFER_PAYMENT)
    columns = {"columns": {"A": "day", "B": "amount", "E": "text"}}
    created = (await walk.register("Ada", payment="transfer"))["registration"]
    row = f"2031-01-02,25.00,Ada,{IBAN},{created['payment']['reference']}"
    walk.params["upload"] = (await walk("uploadBankStatement", statement(row)))["id"]
    await walk.read("getUploadedBankStatement")
    await walk("importUploadedBankStatement", columns)
    await walk("importBankStatement", statement(row.replace("-01-", "-02-").replace("25.00", "7.00")))
    (question,) = await StatementImporter(walk.platform).questions()
    await walk.read("listAllPaymentQuestions")
    await walk("dismissPaymentQuestion", payment=question["id"])
    await walk("reopenPaymentQuestion")
    await walk("recordPaymentQuestion", {"parts": [{"registration": created["id"], "amount_minor": 700}]})


async def bank_refunds(walk):
    await walk.platform.organizer.put("/v1/invoice-details", json=SELLER)
    ticket_types = [EVENT["categories"][0] | {"tax_percent": 19}]
    walk.params["event"] = event = await walk.platform.open_event(**TRANSFER_PAYMENT, categories=ticket_types)
    created = (await walk.register("Ada", payment="transfer"))["registration"]
    await walk("writeInvoice", {"buyer": COMPANY})
    payment = (await walk("recordPayment", other={"amount_minor": 1}))["payment"]
    refunded = await walk(
        "refundOnlinePayment", {"payment": payment, "amount_minor": 100, "accept_less": True}
    )
    await walk.read(
        "getPayment", "getRefund", "pollChanges", payment=payment, refund=refunded["refunds"][0]["id"]
    )
    await walk.read("listRegistrationPayments")
    await RefundFileClient(walk.platform, event).cancel(created)
    await walk("returnMoney", other={"keep": True})
    await walk("saveRefundAccount")
    await walk.read(
        "getRefundAccount", "listTransferRefunds", "getRestoreTasks", "listInvoices", "listJournal"
    )
    row, *_ = (await walk.platform.organizer.get("/v1/journal")).json()["items"]
    await walk.read("getJournalTotals", "listJournalPayments", "listProviderJournal")
    await walk.read("getOrder", "listOrderJournal", order=row["order"])
    await walk("confirmTransferRefunds")
    await walk("discardRefundFile", file=(await walk("makeRefundFile"))["id"])
    walk.params["file"] = (await walk("makeRefundFile"))["id"]
    await walk.read("listRefundFiles", "listRefundFileTransfers", "getRefundFile")
    await walk("markRefundFileSent")
    await walk("markRefundReturned")


async def mail_account(walk):
    for name in "saveMailAccount", "testMailAccount", "catchUpMail":
        await walk(name)
    await walk.read("getMailAccount", "getMailStatus", "getMailForecast")
    await walk("removeMailAccount")


async def legal_texts(walk):
    await walk("changeLegalTexts")
    await walk.read("getLegalTexts")


async def name_expiry(walk):
    await walk("countExpiredNames")
    await walk("setNameExpiry")
    await walk.read("getNameExpiry", "listExpiringPeople")


async def online_payments(walk):
    platform, provider = walk.platform, walk.provider
    await walk("savePaymentAccount", {"provider": "stripe", "secret": "rk_live_1"})
    event = await platform.open_event(**shop.ONLINE_PAYMENT)
    registration_id, link = await shop.create_held_order(platform, event)
    payment = (await walk("payOnline", public=True, ref=link))["id"]
    provider.pay(payment)
    await shop.send_payment_webhook(platform, payment)
    await shop.wait_for_status(platform, registration_id, "confirmed")
    await walk("refundOnlinePayment", {"payment": payment, "amount_minor": 100}, ref=registration_id)
    await refunds.fail_first_refund(platform, provider, event, payment)
    await walk.read("getPayment", "listRegistrationPayments", "pollChanges", payment=payment)
    await walk.read("getPaymentAccount", "getOnlinePayments", "listOnlinePayments", event=event)
    await walk.read("listOnlinePaymentProblems", "getUnsentRefunds", event=event)
    await walk("dismissOnlinePaymentProblem", event=event, payment=payment)
    now_ms = platform.clock.now_ms()
    excess = Unaccounted(
        UnaccountedKind.EXCESS_REFUND,
        payment,
        "stripe",
        "re_1",
        amount_minor=100,
        currency="EUR",
        at_ms=now_ms,
    )
    await platform.service.foundation.stores.unaccounted.add("acme", "excess", excess, now_ms, event)
    await walk.read("listUnaccountedPayments", "getWaitingRefunds")
    await walk("settleUnaccountedPayment", {"action": "handled"}, payment=derived_id("excess"))
    await walk("checkPaymentAccount")
    await walk("continueAccountCheck")
    await walk.read("getAccountCheck")
    await platform.service.foundation.stores.payments.update(
        "acme", payment, lambda value: msgspec.structs.replace(value, account=""), now_ms
    )
    await walk("markTestPayment", event=event, payment=payment)
    await walk.read("getRestore")
    await walk("resolveRestore")
    await walk("removePaymentAccount")


SCENARIOS = (
    events, days, registrations, applications, holders, door, jobs, organizers, messaging, bounces, series,
    bank_statements, bank_refunds, mail_account, legal_texts, name_expiry, online_payments,
    consents, followers, memberships, membership_proofs,
    event_parts, answer_files, invitations, draws, reserved_seats,
)  # fmt: skip
"""The scenarios that cover the mutating operations."""


async def queues_and_codes(walk):
    platform = walk.platform
    batch = {"key": "press", "count": 2, "discount": {"percent": 50}}
    walk.params["event"] = event = await platform.open_event(code_batches=[batch])
    await walk.read("getCodeBatch", batch="press")
    codes = (await platform.organizer.get(f"/v1/events/{event}/code-batches/press")).json()["codes"]
    await walk.read("checkCode", body={"code": codes[0]["code"]})
    queued = await platform.register(event, prefer="respond-async")
    await walk.read("getDecision", "watchDecision", token=queued.headers["location"].rpartition("/")[2])
    await walk.register("Bo")
    await walk.read("watchSeats", "watchRegistration", "live", "ready", "watchEvent")


@with_stripe
async def documents_and_payouts(walk):
    platform, double = walk.platform, walk.provider
    account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": double.signing_secret}
    assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
    await platform.organizer.put("/v1/invoice-details", json=SELLER)
    ticket_types = [EVENT["categories"][0] | {"tax_percent": 19}]
    walk.params["event"] = await platform.open_event(**shop.ONLINE_PAYMENT, categories=ticket_types)
    for name in "Ada", "Bo":
        link = (await walk.register(name))["link"]
        path = f"/v1/registrations/{walk.params['ref']}"
        while not (await platform.organizer.post(f"{path}/online-payments")).json()["url"]:  # noqa: ASYNC110 - polls
            await asyncio.sleep(POLL_S)
        double.pay(list(double.payments)[-1])
        while double.notices:
            *_, content = double.notices.pop()
            signature = {"stripe-signature": double.signature(content, platform.clock.now_ms() / 1000)}
            await platform.public.post("/payment-notices/stripe/acme", content=content, headers=signature)
        await shop.wait_for_status(platform, walk.params["ref"], "confirmed")
        double.pay_out("EUR")
    await walk.read("listPayouts", "comparePayments", "getPaymentBooks", "downloadPaymentBooks")
    await walk.read("getPayout", "downloadPayout", payout=double.payouts[0].id)
    invoice = (await platform.organizer.post(f"{path}/invoices", json={"buyer": COMPANY})).json()["items"][0]
    await walk.read("getInvoiceFile", "getElectronicInvoice", invoice=str(invoice["id"]))
    ticket = (await fetch_registration(platform, link))["seats"][0]["ticket"]
    await walk.read("printBadge", query={"ticket": ticket})
    await walk.read("printCertificates", query={"checked_in": "false"})
    event_path = f"/v1/events/{walk.params['event']}"
    await platform.organizer.post(f"{event_path}/check-ins", json={"ticket": ticket, "scan_id": "certified"})
    await platform.organizer.put(f"{event_path}/print-design", json={"certificates": {"released": True}})
    await walk.read("getCertificates")
    await walk.read("printBadges", "printAttendanceList", "printAnswers", "previewPrint", "downloadReport")
    await walk.read("getQrCode", "exportRegistrations", "getSalesReport", "downloadSalesReport")


ALL_SCENARIOS = (*SCENARIOS, queues_and_codes, documents_and_payouts)
