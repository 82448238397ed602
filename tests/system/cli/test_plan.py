"""Tests `veltrix plan`, which predicts whether a machine can handle a ticket sale, against real servers.

The prediction rests on a calibration: the measured CPU time and traffic of each kind of request.
"""

import asyncio
import json
from dataclasses import replace

from tests.support.e2e.running import key_of, person
from tests.support.planning import CALIBRATION
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sqlite import DocumentsFile
from veltrix.features.planning.store import save_calibration
from veltrix.lab.calibration.journeys import measure_costs
from veltrix.lab.calibration.machine import machine_name
from veltrix.lab.load.platform import LocalPlatform


async def test_plan_reads_free_seats_of_an_event_named_by_id_slug_or_url(shared_platform):
    documents = SqlDocuments(await DocumentsFile.open(shared_platform.directory / "documents.db"))
    await save_calibration(documents, replace(CALIBRATION, machine=machine_name()))
    await documents.close()
    key = await shared_platform.key("planners")
    event = await shared_platform.open_event(key, slug="autumn")
    code, _ = await shared_platform.run("plan", "--people", "9", "--seats", "9", "--like", event)
    assert code == 2
    async with shared_platform.public() as http:
        await http.post(
            f"/v1/events/{event}/registrations", json=person(1), headers={"idempotency-key": key_of(1)}
        )
        published = (await http.get(f"/v1/events/{event}")).json()
    for name in (event, "planners/autumn", published["url"]):
        code, out = await shared_platform.run("plan", name, "--people", "900", "--like", event, "--json")
        assert code == 0, out
        assert json.loads(out)["situation"]["seats"] == published["pools"][0]["capacity"] - 1
    code, _ = await shared_platform.run("plan", "planners/winter", "--people", "9")
    assert code == 2


async def test_calibration_measures_a_positive_cost_for_every_step(tmp_path):
    platform = await asyncio.to_thread(
        LocalPlatform.start, tmp_path, environment={"VELTRIX_HTTP_PROCESSES": "1"}
    )
    try:
        costs = await measure_costs(platform, platform.new_key("plan", ("write", "admin")), people=40)
    finally:
        platform.stop()
    orders = (costs.refusal, costs.free_order, costs.paid_order, costs.online_payment)
    for cost in (
        costs.page,
        costs.sold_out_page,
        costs.reload,
        costs.form,
        costs.seats_poll,
        costs.ticket,
        *orders,
    ):
        assert min(cost.http_s, cost.generator_s, cost.sent_bytes) > 0
    assert min(cost.decider_s for cost in orders) > 0
    assert min(costs.mail_s, costs.rsa_handshake.proxy_s, costs.ecdsa_handshake.proxy_s) > 0
    assert costs.rsa_handshake.sent_bytes > costs.ecdsa_handshake.sent_bytes
