"""The states that some forms need and the sample data lacks. Each function returns its form's page."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

from tests.support.console.calibrator import BlockingCalibrator
from tests.support.form_law.sample import Console, State
from tests.support.growth.installation import SETTLE_S, pass_days
from tests.support.messaging.news import follow
from tests.support.rescheduling import store_inactive_codes
from tests.support.restores import simulate_restore_and_pause
from veltrix.features.payments.online.records import PaymentRecord, Stage
from veltrix.features.payments.online.unaccounted import Unaccounted, UnaccountedKind
from veltrix.features.people.expiry import COUNT_JOB, CountParams
from veltrix.ports.access import ApiKey, Scope

_PAYMENT = "pay_" + "1" * 32
_TOKEN = "t" * 43


async def _signed_out(console: Console) -> str:
    console.client = console.installation.client()
    return "/console/sign-in"


async def _no_members(console: Console) -> str:
    sign_ins = console.installation.service.foundation.sign_ins
    sign_ins.members.has_any = AsyncMock(return_value=False)
    return f"{await _signed_out(console)}/{await sign_ins.create_link('', token=_TOKEN)}"


async def _seating_plan(console: Console) -> str:
    event = console.sample.ids["draft"]
    (await console.api.patch(f"/v1/events/{event}", json={"hall": "[room]\nA: 1-8"})).raise_for_status()
    return f"/console/events/{event}/seating/area"


async def _inactive_codes(console: Console) -> str:
    event = console.sample.ids["paid"]
    await store_inactive_codes(console.installation, event, code_batches=[{"key": "guests", "count": 5}])
    return f"/console/events/{event}/activate-codes"


async def _mail_account(console: Console) -> str:
    account = {"host": "mail.example.org", "sender": "law@example.org"}
    response = await console.api.put("/v1/mail-account", json=account | {"username": "law", "password": "x"})
    assert response.is_success, response.text
    await asyncio.sleep(SETTLE_S)
    return "/console/mail-account"


async def _overdue_beacon(console: Console) -> str:
    console.installation.beacon.is_down = True
    await pass_days(1)  # the draw closes
    await pass_days(1)
    return f"/console/events/{console.sample.ids['draw']}/give-up-beacon"


async def _unmeasured_server(console: Console) -> str:
    console.installation.service.features.measurements._calibrator = BlockingCalibrator()
    return f"/console/events/{console.sample.ids['paid']}/plan"


async def _provider_account(console: Console) -> str:
    account = {"provider": "stripe", "secret": "sk_test_law"}
    response = await console.api.put("/v1/payment-account", json=account)
    assert response.is_success, response.text
    return "/console/payment-account"


async def _payment_without_mode(console: Console) -> str:
    ids, installation = console.sample.ids, console.installation
    payment = PaymentRecord(ids["order"], "stripe", "en", 0, Stage.PAID, 2000, "EUR", provider_id="cs_1")
    await installation.service.foundation.stores.payments.put(
        "acme", _PAYMENT, None, payment, installation.clock.now_ms(), event=ids["paid"]
    )
    return f"/console/events/{ids['paid']}/payments/online"


async def _unknown_payment(console: Console) -> str:
    now_ms, stores = console.installation.clock.now_ms(), console.installation.service.foundation.stores
    payment = Unaccounted(UnaccountedKind.UNKNOWN_PAYMENT, _PAYMENT, "stripe", "cs_1", 2000, "EUR", now_ms)
    await stores.unaccounted.add("acme", _PAYMENT, payment, now_ms, console.sample.ids["paid"])
    return "/console/finances/unaccounted"


async def _restored_backup(console: Console) -> str:
    await simulate_restore_and_pause(console.installation, all_sales=True)
    return "/console/restore"


async def _counted_names(console: Console) -> str:
    """A job's id depends on its key, so a fixed key gives each copy of the sample the same job."""
    jobs = console.installation.service.jobs
    key = ApiKey("law", "acme", frozenset({Scope.WRITE}), secret_hash="", created_ms=0)
    job = await jobs.start(key, jobs.kinds[COUNT_JOB], CountParams(24), dedup_key="law")
    await asyncio.sleep(SETTLE_S)
    return f"/console/name-expiry/counts/{job.id}"


async def _expiring_names(console: Console) -> str:
    (await console.api.put("/v1/name-expiry", json={"months": 24})).raise_for_status()
    return "/console/name-expiry"


async def _follower(console: Console) -> str:
    await follow(console.installation, "fiona")
    return "/console/followers"


STATES: dict[str, State] = {
    "activateCodes": _inactive_codes,
    "catchUpMail": _mail_account,
    "checkPaymentAccount": _provider_account,
    "drawWithoutBeacon": _overdue_beacon,
    "markTestPayment": _payment_without_mode,
    "measure": _unmeasured_server,
    "removeFollower": _follower,
    "resumeAfterRestore": _restored_backup,
    "setPriceArea": _seating_plan,
    "settleUnaccounted": _unknown_payment,
    "signInForm": _no_members,
    "signInMail": _signed_out,
    "startNameExpiry": _counted_names,
    "stopNameExpiry": _expiring_names,
}
"""The state in which each of these routes is tried."""
