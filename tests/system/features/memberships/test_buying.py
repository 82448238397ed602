"""Tests a member's order on a real server, with its databases and its mail spool."""

from email import message_from_bytes, policy

from tests.support.e2e.running import key_of, until
from tests.support.memberships.buying import ADA, code_in, problem_of
from tests.support.platform import order_body
from tests.support.series.priced_series import accepted


async def test_the_proof_and_the_limit_survive_a_restart(platform):
    key = await platform.key()
    async with platform.organizer(key) as organizer:
        club = accepted(await organizer.post("/v1/membership-lists", json={"name": "Club"}))["id"]
        accepted(await organizer.post(f"/v1/membership-lists/{club}/memberships", json={"email": ADA}))
    event = await platform.open_event(key, categories=[{"key": "std", "membership": {"list": club}}])
    async with platform.public() as public:
        await public.post(f"/v1/events/{event}/membership-codes", json={"email": ADA})
        await until(lambda: bool(platform.mails(ADA)), "the member's mail")
        mail = message_from_bytes(platform.mails(ADA)[0].read_bytes(), policy=policy.default)
        entered = {"email": ADA, "code": code_in(mail.get_body(("plain",)).get_content())}
        proven = accepted(await public.post(f"/v1/events/{event}/membership-proofs", json=entered))

    async def order(number):
        body = order_body(membership_proof=proven["membership_proof"])
        headers = {"idempotency-key": key_of(number)}
        async with platform.public() as buyer:
            return await buyer.post(f"/v1/events/{event}/registrations", json=body, headers=headers)

    accepted(await order(1))
    await platform.kill()
    await platform.start()
    assert problem_of(await order(2)) == "seats_per_member"
    code, output = await platform.run("audit")
    assert code == 0, output
