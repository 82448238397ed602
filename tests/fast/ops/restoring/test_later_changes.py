"""Tests that a restore gives no access back, on stores in memory.

The state of the platform that the restore replaces serves as the later state.
"""

import asyncio
import re
from contextlib import asynccontextmanager
from copy import deepcopy
from functools import partial
from html import unescape

import pytest

from tests.support import access_kinds
from tests.support.access_kinds import KINDS, REMOVALS, REVOCATIONS, Site
from tests.support.console.browsing import signed_in
from tests.support.messaging.news import follow
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import ALL_STORES, RestoredShop
from tests.support.person_records import Lockers, install_lockers
from tests.support.platform import order_body
from tests.support.stored_kinds import record_kinds, tables
from veltrix.cli.later_changes import print_lost_access
from veltrix.domain.commands import ErasePerson
from veltrix.domain.limits import NEWEST_RULES
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.ops.open_items import ReadOnlyStores
from veltrix.ops.payment_check import judge_open_items
from veltrix.ops.restoring import precautions
from veltrix.ops.restoring.later_changes import SEARCHES, AccessOptions, LaterChanges
from veltrix.ops.restoring.later_state import LaterState
from veltrix.ops.restoring.losses import report_lost_period
from veltrix.ops.restoring.repair import RestoreReport
from veltrix.ops.restoring.session import RestoreSession
from veltrix.ops.restoring.steps import open_items
from veltrix.ports.documents import Document
from veltrix.ports.members import Role
from veltrix.ports.notification.settings import Reason, Suppression

pytestmark = pytest.mark.extended

STORES = (*ALL_STORES, "access", "notification_settings")
SEARCH_BY_PLACE = {
    "access.api_keys": "revoked API keys",
    "members.members": "removed or demoted members",
    "passkey": "removed passkeys",
    "identity": "unlinked accounts",
    "door_link": "revoked helpers' links",
    "door_device": "locked-out devices",
    "preview": "revoked preview links",
    "invitations": "revoked invitations",
    "membership-list": "ended memberships",
    "memberships": "ended memberships",
    "followers": "removed followers",
    "outreach.endpoints": "removed webhook endpoints",
    "outreach.secrets": "removed webhook endpoints",
    "outreach.suppressions": "suppressed addresses",
    "lifted_suppression": "suppressed addresses",
    "ledger.registrations": "withdrawn consents",
    "vault.keys": "erased people",
    "erased_address": "records of erased people",
}
"""The tables and kinds of records that hold access or consent, and the search that compares each."""
OTHER_PLACES_BY_REASON = {
    "ends unless the later state has it": "members.sessions members.sign_ins",
    "only leads to one of the places above": "creator sponsors identity-member consent_review",
    "belongs to a ticket or an order link, which a restore leaves as they were": "wallet-pass wallet-phone",
    "is the organizer's access to another service": "bounce_inbox mail_account payment_account",
    "has settings of events, such as access codes, which return like their prices": "ledger.events",
    "shows only what is public": "website short-address follow-settings",
    "leads to one mail, and offers no way to withdraw but an erasure": "awaited_sale sale-alerts",
    "only lets the owner of an address confirm it, for a week": "sign-up-link",
    "grants nothing": """
        mail_deletion sale-alerts-sent sign-up-usage
        account_check announced_problems another_date answer_file answer_file_part answer_file_usage
        answers-deleted attempts audit bank-file bank-payment blank_form booking branding card_visit change
        closed_month code-repair combined-mail door_conflict draft entered-account event-with-pins
        event_settlement file-erasures file-part idempotency-key image invitation-quota invitation-review
        invoice_check invoice_details invoice_key invoice_prefix job job-people job-report legal_text
        lifted-mail-limit mail-count mail_catch_up message message-barrier message-pin message-recipient
        note online_payment outdated-translation pass_sale passkey-answer paying-account payment-answer
        payment-dismissed payment-question payment_account_ids payment_problem postponement_repair
        practice_payment presentation print-design provider_comparison provider_row provider_statement
        order_mails reaction_backlog reaction_cursor refund-account refund-file refund-unsent repaired_vat
        consent_check unseen_consents name_expiry expiry_entries expiry_erasure series_archive
        returned-account series series-owner series-slug series_repair settled_payment stall statement_time
        task_review task_snapshots turn unaccounted_payment upload vat_correction vat_repair waiting_refund
        provider_senders
        withheld-receipt wrong_invoice coordinator.terms documents.documents journal.journal_balances
        journal.journal_cursors journal.journal_rows journal.journal_states journal.journal_totals
        journal.order_cursors journal.order_events journal.order_invoices journal.order_movements
        journal.order_rows journal.order_totals ledger.counters ledger.decisions ledger.decisions_by_command
        ledger.decisions_by_person ledger.facts ledger.guests ledger.partitions ledger.pools
        ledger.published ledger.seats ledger.spots log.identity log.records notices.attempts notices.bounces
        notices.holds notices.jobs notices.listed notices.mail_usage notices.notices notices.positions
        notices.progress notices.recipients notices.targets outreach.orders outreach.revisions
        outreach.templates vault.master_key membership-upload ledger.seals log.seals log.sealed_batches
    """,
}
PLACE_BY_AUDIENCE = {
    Audience.MEMBER: "members.sessions",
    Audience.SIGN_IN_LINK: "members.sign_ins",
    Audience.HELPER: "door_link",
    Audience.DOOR: "door_device",
    Audience.PREVIEW_LINK: "preview",
    Audience.INVITEE: "invitations",
}
"""Where the credentials are stored that an organizer can revoke."""
TICKETS_AND_ORDER_LINKS = (
    *(Audience.CONTACT, Audience.GUEST, Audience.FORMER_HOLDER, Audience.SENDER, Audience.OFFER_LINK),
    *(Audience.ADDRESSEE, Audience.SUBSCRIBER, Audience.TICKET_CODE, Audience.PAYER, Audience.WALLET),
)


def test_every_kind_of_access_and_consent_is_listed():
    """If a new table, record or credential grants something, add a search to `SEARCHES`, and a grant to
    `tests/support/access_kinds.py`. Otherwise list it in `OTHER_PLACES_BY_REASON`."""
    others = " ".join(OTHER_PLACES_BY_REASON.values()).split()
    assert sorted([*SEARCH_BY_PLACE, *others]) == sorted({*record_kinds(), *tables()})
    assert set(SEARCH_BY_PLACE.values()) == set(SEARCHES)
    assert {Audience.EVERYBODY, *PLACE_BY_AUDIENCE, *TICKETS_AND_ORDER_LINKS} == set(Audience)


class Installation(RestoredShop):
    def __init__(self):
        super().__init__("stripe", NEWEST_RULES)
        self.site = Site(self._connect, "")

    def _connect(self):
        return self.platform.client()

    async def back_up(self):
        await asyncio.sleep(1)
        await self.stop()
        self._backup = self._snapshot_stores(STORES), deepcopy(self._members)
        self._replace_platform(self._snapshot_stores(STORES))
        await self._start_services()

    async def _start_services(self):
        await self.platform.start_processing()
        await self.platform.service.start()
        await asyncio.sleep(5)

    async def restore(self, *, lost=(), **options):
        """Restore the backup. `lost` names the parts of the later state that have not survived."""
        await asyncio.sleep(1)
        await self.stop()
        old = self.platform
        records = [record.value for record in await old.log.read(0, 0, 10_000, wait_s=0)]
        erasures = [record for record in records if isinstance(decode_command(record).body, ErasePerson)]
        stores = old.access, self._members, old.notification_settings, old.documents, old.ledger, old.vault
        later = LaterState() if lost == "all" else LaterState(*stores, partial(list, erasures))
        for name in () if lost == "all" else lost:
            setattr(later, name, None)
        state, self._members = self._backup
        self._replace_platform(state)
        await self._start_services()
        service, report = self.platform.service, RestoreReport()
        session = RestoreSession(service.foundation, service.features, lambda *_: None, NEWEST_RULES)
        changes = LaterChanges(self._members, later, AccessOptions(**options), report)
        for step in (changes.find, precautions.begin_id_range, precautions.run, changes.repeat):
            await step(session)
        await report_lost_period(report, session)
        return report

    async def owner(self):
        return await signed_in(self.platform, self._members)

    async def doctor(self):
        platform = self.platform
        items = await open_items(
            ReadOnlyStores(platform.documents, platform.ledger, platform.vault, platform.signer)
        )
        return {result.name: result.said for result in judge_open_items(items)}


@asynccontextmanager
async def installation():
    running = Installation()
    await running.start()
    try:
        running.site.key = await running.platform.new_key("write", "admin")
        await running.site.open_event()
        yield running
    finally:
        await running.stop()


async def grant_all(site, kinds=KINDS):
    return {kind.__name__: await kind(site) for kind in kinds}


async def take_away(grants):
    for grant in grants.values():
        await grant.take_away()
    await asyncio.sleep(3)  # keys are cached
    assert not await working(grants)


async def working(grants):
    return {name for name, grant in grants.items() if await grant.works()}


def names(*kinds):
    return {kind.__name__ for kind in kinds}


@in_simulated_time
async def test_a_restore_takes_away_again_what_was_taken_away_and_nothing_else():
    async with installation() as running:
        kept, taken = await grant_all(running.site), await grant_all(running.site)
        await running.back_up()
        await take_away(taken)
        report = await running.restore()
        assert (await working(kept), await working(taken)) == (names(*KINDS), set())
        assert (report.may_have_returned, report.erasures, report.ended_sign_ins) == ([], 1, 1)


@pytest.mark.parametrize("kind", ["passkey", "identity"])
@in_simulated_time
async def test_a_removed_credential_of_a_member_stays_removed(kind):
    async with installation() as running:
        await running.platform.documents.add(
            [Document("acme", kind, name, b"", 1) for name in ("kept", "gone")]
        )
        await running.back_up()
        await running.platform.documents.remove("acme", kind, "gone")
        await running.restore()
        found = [await running.platform.documents.document("acme", kind, name) for name in ("kept", "gone")]
        assert list(map(bool, found)) == [True, False]


@in_simulated_time
async def test_a_restore_repeats_an_erasure_from_all_events_and_records(monkeypatch):
    install_lockers(monkeypatch)
    async with installation() as running:
        site = running.site

        async def has_data(name):
            person = await site.api("GET", f"/people/profile?email={name}@example.org")
            return len(person["orders"]), len(person["records"])

        for name in ("ada", "bo"):
            await Lockers(running.platform.service.foundation).rent(name)
        for _ in range(2):
            await site.open_event()
            await site.api("POST", f"/events/{site.event}/registrations", order_body("Ada"))
        await running.back_up()
        assert await has_data("ada") == (2, 1)
        await site.api("POST", "/people/erasures", {"email": "ada@example.org"})
        await asyncio.sleep(5)
        report = await running.restore()
        await asyncio.sleep(5)
        assert (await has_data("ada"), await has_data("bo"), report.erasures) == ((0, 0), (0, 1), 2)


@in_simulated_time
async def test_only_removals_and_erasures_after_the_given_time_are_skipped():
    """A key that was revoked after the theft may be the stolen one."""
    async with installation() as running:
        before, after = await grant_all(running.site), await grant_all(running.site)
        await running.back_up()
        await take_away(before)
        theft_ms = running.clock.now_ms()
        await asyncio.sleep(1)
        await take_away(after)
        report = await running.restore(skip_after_ms=theft_ms)
        assert (await working(before), await working(after)) == (set(), names(*REMOVALS))
        assert sum(bool(change.skipped) for change in report.later_changes) == len(REMOVALS)


@in_simulated_time
async def test_the_list_names_the_author_and_comes_before_any_change():
    class Declined(Exception):
        pass

    def decline(report):
        raise Declined(report.later_changes)

    async with installation() as running:
        grants = await grant_all(running.site, [access_kinds.member])
        thief = await running.site.api("POST", "/keys", {"scopes": ["admin", "write"], "label": "Laptop"})
        await running.back_up()
        running.site.key = thief["secret"]
        await take_away(grants)
        with pytest.raises(Declined) as declined:
            await running.restore(review=decline)
        (change,) = declined.value.args[0]
        assert (change.text.startswith("remove the manager mem_"), change.by) == (True, "Laptop")
        assert await working(grants) == {"member"}


@pytest.mark.parametrize("last_change", [("DELETE", None), ("PATCH", {"role": "viewer"})])
@in_simulated_time
async def test_the_last_owner_stays_and_the_thiefs_owner_is_not_taken_over(last_change):
    async with installation() as running:
        site = running.site
        (last, _), (first, _) = await site.invite("owner"), await site.invite("owner")
        await running.back_up()
        await site.invite("owner")
        await site.api("DELETE", first)
        await asyncio.sleep(1)
        await site.api(last_change[0], last, last_change[1])
        report = await running.restore()
        team = (await site.api("GET", "/members"))["items"]
        assert [(f"/members/{each['id']}", each["role"]) for each in team] == [(last, "owner")]
        assert [change.skipped for change in report.later_changes] == ["", "the last owner"]


@in_simulated_time
async def test_a_promotion_is_not_repeated():
    async with installation() as running:
        path, _ = await running.site.invite("viewer", events=[running.site.event])
        await running.back_up()
        await running.site.api("PATCH", path, {"role": "owner", "events": []})
        assert not (await running.restore()).later_changes
        assert (await running.site.api("GET", path))["role"] == "viewer"


@in_simulated_time
async def test_without_a_later_state_sign_ins_end_and_keys_and_links_keep_working():
    async with installation() as running:
        grants = await grant_all(running.site)
        await running.back_up()
        report = await running.restore(lost="all")
        assert names(*KINDS) - await working(grants) == {"session", "sign_in_link"}
        assert report.may_have_returned == list(SEARCHES)
        page = await (await running.owner()).open("/console/restore")
        for text in ("Who has access", "Laptop", "Main entrance", running.site.webhook_url, "Member "):
            assert text in page
        manager = await signed_in(running.platform, running._members, Role.MANAGER)
        assert "Who has access" not in await manager.open("/console/restore")
        assert "Erasures and unsubscriptions" in page


@in_simulated_time
async def test_a_lost_part_of_the_later_state_is_named_and_the_rest_is_repeated():
    async with installation() as running:
        grants = await grant_all(running.site, REVOCATIONS)
        await running.back_up()
        await take_away(grants)
        report = await running.restore(lost=["keys"])
        assert (await working(grants), report.may_have_returned) == ({"api_key"}, ["revoked API keys"])


@in_simulated_time
async def test_suspended_access_works_again_once_an_owner_confirms_it():
    """A thief could read the helpers' links and preview links, so their URLs never work again."""
    kinds = (access_kinds.api_key, access_kinds.helpers_link, access_kinds.device, access_kinds.endpoint)
    kinds += (access_kinds.preview_link,)
    async with installation() as running:
        site = running.site
        grants, (member, _) = await grant_all(site, kinds), await site.invite()
        session, disabled = await access_kinds.session(site), await access_kinds.enabled_endpoint(site)
        await disabled.take_away()
        await running.back_up()
        await running.restore(suspend=True)
        refusal = await site.send("GET", "/v1/events", site.key)
        assert (refusal.status_code, refusal.json()["type"]) == (403, "urn:veltrix:problem:access_suspended")
        site.key = await running.platform.new_key("write", "admin")
        assert (await working(grants), await session.works()) == (set(), False)
        assert not await site.submit((await site.api("POST", f"{member}/links"))["url"])
        assert await running.doctor() == {
            "unaccounted money": "none",
            "suspended access": "1 item(s) of acme",
        }

        suspended = (await site.api("GET", "/restore"))["suspended"]
        writer = await running.platform.new_key("write")
        assert (await site.send("GET", "/v1/restore", writer)).json()["suspended"] == []
        forbidden = await site.send("POST", "/v1/restore/resolve", writer, json={"confirm": suspended})
        assert forbidden.status_code == 403
        owner = await running.owner()
        for access_id in suspended:
            assert f'name="confirm" value="{access_id}"' in await owner.open("/console/restore")
            await owner.client.post(
                "/console/restore", data={"csrf": owner.hidden_fields()["csrf"], "confirm": access_id}
            )
        assert (await working(grants), await disabled.works()) == ({"api_key", "endpoint"}, False)
        links = (await site.api("GET", "/doors"))["items"]
        assert sorted(link["label"] for link in links) == ["", "Main entrance"]
        assert all([await site.answers(link["url"]) for link in links])
        assert await site.submit((await site.api("POST", f"{member}/links"))["url"])
        assert await running.doctor() == {"unaccounted money": "none"}


@in_simulated_time
async def test_suspended_access_is_marked_wherever_it_is_listed_and_can_be_removed():
    kinds = (access_kinds.member, access_kinds.api_key, access_kinds.helpers_link, access_kinds.endpoint)
    async with installation() as running:
        await grant_all(running.site, kinds)
        await running.back_up()
        await running.restore(suspend=True)
        owner = await running.owner()
        assert (await owner.open("/console/team")).count(">Suspended<") == 2
        assert ">Invited<" not in owner.page.text
        for path in ("keys", "webhooks", f"events/{running.site.event}/door"):
            assert ">Suspended<" in await owner.open(f"/console/{path}"), path

        page = await owner.open("/console/restore")
        assert "Erasures and unsubscriptions" not in page
        assert 'name="action" value="remove"' in page
        removable = re.findall(r'name="remove" value="(\w+)"', page)
        assert {access_id.partition("_")[0] for access_id in removable} == {"key", "dlk", "ep"}
        for access_id in removable:
            assert access_id not in await owner.send({"remove": access_id})
            assert (owner.page.url.path, bool(owner.confirmation)) == ("/console/restore", True)


@in_simulated_time
async def test_an_unsubscription_is_repeated_although_a_key_has_lifted_it():
    async with installation() as running:
        site = running.site

        async def unsubscribe_and_lift(email):
            (address, *_) = email_hashes(running.platform.signer, "acme", email)
            unsubscription = Suppression("acme", address, "message", Reason.UNSUBSCRIBE, created_ms=1)
            await running.platform.notification_settings.suppress([unsubscription])
            await site.api("DELETE", f"/suppressions/{email}?category=message")
            return address

        await unsubscribe_and_lift("before@example.org")
        await running.back_up()
        dora = await unsubscribe_and_lift("dora@example.org")
        await running.restore(skip_after_ms=0)
        assert [each["address"] for each in (await site.api("GET", "/suppressions"))["items"]] == [dora]


@in_simulated_time
async def test_a_restore_does_not_bring_back_a_follower_who_has_unsubscribed():
    async with installation() as running:
        await follow(running.platform, "ada", "bob")
        await running.back_up()
        signer = running.platform.signer
        token = signer.unsubscribe_token("acme", email_hashes(signer, "acme", "ada@example.org")[0], "news")
        await running.platform.public.post(f"/u/acme/news/{token}", data={"List-Unsubscribe": "One-Click"})
        await running.restore(skip_after_ms=0)
        followers = await running.platform.service.foundation.stores.followers.read("acme")
        assert followers.keys() == {"bob@example.org"}
        assert [each["category"] for each in (await running.site.api("GET", "/suppressions"))["items"]] == [
            "news"
        ]


@in_simulated_time
async def test_refusals_are_repeated_although_a_key_has_undone_them_in_the_order():
    async with installation() as running:
        site = running.site
        (undone, _), (kept, _) = [await site.order(answers={"news": True}) for _ in range(2)]
        await running.back_up()
        for is_given in (False, True):
            await site.api("PATCH", undone, {"answers": {"news": is_given}})
        await site.api("PATCH", kept, {"answers": {"news": True}, "metadata": {"seen": "yes"}})
        for is_wanted in (False, True):
            await site.api("PATCH", f"{kept}/preferences", {"categories": {"reminder": is_wanted}})
        await running.restore(skip_after_ms=0)
        assert [(await site.api("GET", path))["answers"]["news"] for path in (undone, kept)] == [False, True]
        assert [each["category"] for each in (await site.api("GET", "/suppressions"))["items"]] == [
            "reminder"
        ]


@in_simulated_time
async def test_the_report_names_lost_orders_erased_orders_and_each_authors_first_change():
    async with installation() as running:
        site = running.site
        erased, email = await site.order()
        site.key = (await site.api("POST", "/keys", {"scopes": ["admin", "write"], "label": "Web"}))["secret"]
        await running.back_up()
        await site.invite("owner")
        await asyncio.sleep(1)
        await site.api("POST", f"/events/{site.event}/erasures", {"email": email})
        _, buyer = await site.order()
        report = await running.restore()
        (erasure,) = report.later_changes
        assert (erased.rpartition("/")[2] in erasure.text, erasure.by) == (True, "Web")
        first = report.later_activity[0]
        assert (first.name, first.operation, first.first_at < erasure.at) == ("Web", "inviteMember", True)
        assert [buyer in item.said for item in report.open_items] == [True]


@in_simulated_time
async def test_replacing_a_helpers_link_says_that_the_helpers_need_the_new_one():
    async with installation() as running:
        link = await running.site.api("POST", f"/events/{running.site.event}/doors")
        await running.back_up()
        await running.restore(suspend=True)
        owner = await running.owner()
        assert 'name="is_link" value="1"' in await owner.open("/console/restore")
        assert "The link has a new address" in await owner.send({"confirm": link["id"], "is_link": "1"})


@pytest.mark.parametrize("is_skipped", [False, True])
@in_simulated_time
async def test_organizers_are_told_to_repeat_a_skipped_erasure(is_skipped, capsys):
    """Their own erasures are skipped together with the thief's."""
    async with installation() as running:
        grants = await grant_all(running.site, [access_kinds.personal_data])
        await running.back_up()
        theft_ms = running.clock.now_ms() - 1
        await take_away(grants)
        print_lost_access(await running.restore(skip_after_ms=theft_ms if is_skipped else None))
        assert (await running.site.api("GET", "/restore"))["privacy_requests_lost"] == is_skipped
        assert ("Erasures and" in await (await running.owner()).open("/console/restore")) == is_skipped
        assert ("repeat their own" in capsys.readouterr().out) == is_skipped


@in_simulated_time
async def test_an_activity_names_its_event_and_its_last_time():
    """A thief's change may follow an honest one of the same kind."""
    async with installation() as running:
        site = running.site
        slug = (await site.api("GET", f"/events/{site.event}"))["slug"]
        await running.back_up()
        for title in ("Honest", "Stolen"):
            await asyncio.sleep(60)
            await site.api("PATCH", f"/events/{site.event}", {"title": title})
        await asyncio.sleep(1)
        (activity,) = (await running.restore()).later_activity
        assert str(activity).endswith(f"2 × changeEvent in {slug}; last at {activity.last_at}")
        assert parse_instant(activity.last_at) - parse_instant(activity.first_at) >= 60_000


@in_simulated_time
async def test_the_report_names_orders_whose_status_tickets_or_money_differ():
    async with installation() as running:
        site = running.site
        ticket_type = access_kinds.EVENT["categories"][0] | {
            "price": {"amount_minor": 500, "currency": "EUR"}
        }
        await site.open_event(categories=[ticket_type], payment={"at_door": True})
        cancelled, paid, refunded, renamed = [(await site.order())[0] for _ in range(4)]
        payment = (await site.api("POST", f"{refunded}/payments", {"amount_minor": 500}))["payment"]
        await site.api("POST", f"{refunded}/cancel", {})
        await running.back_up()
        await site.api("POST", f"{cancelled}/cancel", {})
        await site.api("POST", f"{paid}/payments", {"amount_minor": 500})
        await site.api("POST", f"{refunded}/refunds", {"payment": payment})
        await site.api("PATCH", renamed, {"contact": {"name": "Other", "email": "other@example.org"}})
        report = await running.restore()
        lines = {f"/registrations/{item.details['registration']}": item.said for item in report.open_items}
        assert lines.keys() == {cancelled, paid, refunded}
        assert lines[cancelled].endswith("1 ticket(s), cancelled; restored as 1 ticket(s), confirmed")
        assert lines[paid].endswith("€5.00 paid; restored as 1 ticket(s), confirmed")
        assert lines[refunded].endswith("restored as 1 ticket(s), cancelled, €5.00 paid")


@pytest.mark.parametrize("is_done", [False, True])
@in_simulated_time
async def test_a_second_restore_tells_its_lost_period_from_the_first(is_done, capsys):
    """Bank statements are needed since the first backup, because its lost transfers may still be missing."""
    async with installation() as running:
        site = running.site
        await running.back_up()
        first = (await running.restore()).lost_period
        await site.api("POST", "/restore/resolve", {"acknowledge": is_done})
        await asyncio.sleep(60)
        await site.order()
        await running.back_up()
        report = await running.restore()
        since = report.lost_period.since
        assert since > first.until
        assert (await site.api("GET", "/restore"))["lost_from"] == (since if is_done else first.since)
        assert (await site.api("GET", f"/events/{site.event}/restore-tasks"))["backup_at"] == first.since
        print_lost_access(report)
        assert f"An earlier restore went back to {first.since}" in capsys.readouterr().out


@in_simulated_time
async def test_an_interrupted_restore_keeps_the_start_of_its_lost_period():
    async with installation() as running:
        await asyncio.sleep(60)
        interrupted_at = format_timestamp(running.clock.now_ms())
        await precautions.take_precautions(running.platform.service.foundation, NEWEST_RULES)
        await running.back_up()
        assert (await running.restore()).lost_period.since < interrupted_at


@in_simulated_time
async def test_the_door_tells_the_ticket_of_a_lost_order_from_a_cancelled_one():
    async with installation() as running:
        site = running.site

        async def ticket(*, is_cancelled):
            path, _ = await site.order()
            number = (await site.api("GET", path))["registration"]["seats"][0]["number"]
            if is_cancelled:
                await site.api("POST", f"{path}/cancel", {})
            return running.platform.signer.ticket_code(site.event, number, 1)

        before = await ticket(is_cancelled=True)
        await running.back_up()
        lost = await ticket(is_cancelled=False)
        await running.restore()
        after = await ticket(is_cancelled=True)
        owner, results = await running.owner(), []
        for code in (before, lost, after):
            await owner.open(f"/console/events/{site.event}/door?show=ticket")
            results.append("technical failure" in await owner.send({"ticket": code}))
        assert results == [False, True, False]

        page = await owner.send({}, f"/console/events/{site.event}/door/here")
        headers = {"x-door": re.search(r'"csrf":"([^"]+)"', unescape(page))[1]}
        scan = {"scan_id": "1", "scanned_at": "2031-10-04T19:00:00Z", "ticket": lost}
        sent = await owner.client.post(f"/door/{site.event}/scans", json={"scans": [scan]}, headers=headers)
        assert sent.json()["results"][0]["result"] == "lost"


@in_simulated_time
async def test_the_home_page_and_the_restore_page_end_the_lost_period_at_the_same_minute():
    async with installation() as running:
        await running.back_up()
        await running.restore()
        owner = await running.owner()
        lost_until_ms = parse_instant((await running.site.api("GET", "/restore"))["lost_until"])
        assert lost_until_ms % 60_000, "the end needs rounding"
        end = format_timestamp(lost_until_ms + 60_000)[14:16]
        for path in ("/console", "/console/restore"):
            assert f":{end}" in (await owner.open(path)).partition("A backup was restored")[2][:250], path


@in_simulated_time
async def test_changes_after_a_restore_have_new_ids_and_earlier_ones_keep_theirs():
    async with installation() as running:
        site = running.site
        price = {"price": {"amount_minor": 500, "currency": "EUR"}}
        await site.open_event(categories=[access_kinds.EVENT["categories"][0] | price])
        noted, _ = await site.order()

        async def ids():
            changes = (await site.api("GET", "/changes?limit=100&consistency=strong"))["items"]
            rows = await site.api("GET", "/journal")
            return {item["id"] for item in (*changes, *rows["items"])}

        async def work():
            await site.api("PATCH", f"{noted}/note", {"text": access_kinds.new_address()})
            for _ in range(5):
                await site.order()
            return await ids()

        await running.back_up()
        restored = await ids()
        lost = await work() - restored
        await running.restore()
        new = await work() - restored
        assert (len(new), new & lost) == (len(lost), set())
        await running.back_up()
        await running.restore()
        assert await ids() == restored | new
