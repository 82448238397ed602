"""Tests on a real server that a restore gives no access back, and uses no id twice."""

import json
import re
import shutil
import sqlite3
from contextlib import closing
from datetime import UTC, datetime

from tests.support import access_kinds
from tests.support.access_kinds import Site
from tests.support.replica.machine import running_machine
from tests.support.replica.storage import replica_settings
from tests.support.season.real_storage import play_on_real_storage

KINDS = (access_kinds.api_key, access_kinds.member, access_kinds.personal_data, access_kinds.session)


async def backed_up_site(server, backups):
    """Return an organizer with a grant of each kind, and the options that restore their backup."""
    site = Site(server.public, await server.key())
    await site.open_event()
    grants = {kind.__name__: await kind(site) for kind in KINDS}
    assert (await server.run("backup", str(backups)))[0] == 0
    return site, grants, ("restore", "--from", str(next(backups.iterdir())))


async def working(grants):
    return {name for name, grant in grants.items() if await grant.works()}


async def move_away(server):
    await server.stop()
    return server.directory.rename(server.directory.with_name("old"))


async def test_a_season_with_restarts_and_restores_keeps_its_laws():
    await play_on_real_storage(seed=1)


async def test_an_operator_previews_and_skips_a_thiefs_work_and_suspends_access(platform, tmp_path):
    """The options of the preview also hold for the run that completes the restore."""
    site, grants, restore = await backed_up_site(platform, tmp_path / "backups")
    await site.invite("owner", email="lost@example.org")
    theft = datetime.now(UTC).isoformat()
    for name in ("member", "personal_data", "api_key"):
        await grants[name].take_away()
    old = await move_away(platform)

    code, out = await platform.run(*restore, "--later-data", str(tmp_path))
    assert (code, "has no data of the restored installation" in out) == (3, True), out
    options = "--later-data", str(old), "--skip-after", theft, "--suspend-access"
    code, out = await platform.run(*restore, *options, "--preview")
    repeated, _, skipped = out.partition("NOT be repeated")
    assert (code, "revoke the API key" in repeated) == (1, True), out
    assert "remove the manager" in skipped and "erase a person" in skipped, out
    assert "inviteMember" in repeated, out
    assert (await platform.run("serve", "--port", "0"))[0] == 3

    code, out = await platform.run("restore")
    assert (code, "veltrix member invite --organizer acme" in out) == (0, True), out
    assert not (platform.directory / "later").exists()
    for kind in ("key", "member"):
        assert "suspended" in (await platform.run(kind, "list"))[1]
    await platform.start()
    assert not await site.answers("/v1/members", site.key)
    site.key = await platform.key()
    assert await working(grants) == {"member", "personal_data"}
    assert "! suspended access: 1 item(s) of acme" in (await platform.run("doctor", "--url", platform.url))[1]
    (address,) = [each["email"] for each in (await site.api("GET", "/members"))["items"] if each["email"]]
    _, out = await platform.run("member", "invite", "--organizer", "acme", "--email", address, "--json")
    assert await site.answers("/console/team", cookie=await site.submit(json.loads(out)["url"]))


async def test_without_a_later_state_the_restore_signs_out_and_names_what_may_be_back(platform, tmp_path):
    site, grants, restore = await backed_up_site(platform, tmp_path / "backups")
    _, buyer = await site.order()
    old = await move_away(platform)
    _, out = await platform.run(*restore, "--preview")
    assert "Could not look for: revoked API keys" in out and "No later change" not in out, out
    code, out = await platform.run("restore", "--pause-sales")
    assert code == 0, out
    for text in ("erasures and revocations from 2", "may have returned: revoked API keys", "Ended 1 console"):
        assert text in out
    await platform.start()
    assert await working(grants) == {"api_key", "member", "personal_data"}
    _, out = await platform.run("doctor", "--url", platform.url)
    assert "✓ unaccounted money: none" in out and "! paused sales: 1 item(s) of acme" in out, out
    code, out = await platform.run("restore", "--check", "--later-data", str(old))
    assert (code, out.count("@example.org>"), buyer in out) == (1, 1, True), out
    assert "No notice is held" in (await platform.run("notice", "release", "--organizer", "nobody"))[1]


async def test_later_data_without_a_ledger_is_reported_with_the_way_to_keep_its_orders(platform, tmp_path):
    site, _, restore = await backed_up_site(platform, tmp_path / "backups")
    await site.order()
    old = await move_away(platform)
    for file in old.glob("ledger.db*"):
        file.unlink()
    _, out = await platform.run(*restore, "--later-data", str(old), "--preview")
    assert "Orders since the backup may be lost" in " ".join(out.split()), out
    for command, expected_code in ((("restore",), 0), (("restore", "--check"), 1)):
        code, out = await platform.run(*command, "--later-data", str(old))
        text = " ".join(out.split())
        assert (code, "VERDICT OPEN" in text, "Open for the operator:" in text) == (expected_code, True, True)
        assert re.search(r"Orders from 2\S+ to 2\S+ may be lost", text), out
        assert "`veltrix restore --data OLD` with the release that last used it" in text, out


async def test_a_later_ledger_that_is_behind_its_log_lists_its_orders_with_a_warning(platform, tmp_path):
    site, _, restore = await backed_up_site(platform, tmp_path / "backups")
    _, listed_buyer = await site.order()
    assert (await platform.run("backup", str(tmp_path / "newer")))[0] == 0
    await site.order()
    old = await move_away(platform)
    for file in old.glob("ledger.db*"):
        file.unlink()
    shutil.copy(next((tmp_path / "newer").iterdir()) / "ledger.db", old)

    async def open_items(*command):
        _, out = await platform.run(*command, "--later-data", str(old), "--json")
        return json.loads(out)["open_items"]

    assert [item["kind"] for item in await open_items(*restore, "--preview")] == ["orders_not_compared"]
    for command in (("restore",), ("restore", "--check")):
        items = await open_items(*command)
        assert [item["kind"] for item in items] == ["later_order", "orders_not_compared"]
        assert listed_buyer in items[0]["said"]


async def test_the_doctors_test_order_is_no_lost_order(platform, tmp_path):
    site, _, restore = await backed_up_site(platform, tmp_path / "backups")
    _, out = await platform.run("doctor", "--url", platform.url)
    assert "✓ canary: a registration" in out, out
    _, buyer = await site.order()
    old = await move_away(platform)
    _, out = await platform.run(*restore, "--later-data", str(old), "--json")
    assert [buyer in item["said"] for item in json.loads(out)["open_items"]] == [True], out


async def test_revoking_a_key_lists_what_it_has_done(platform):
    site = Site(platform.public, await platform.key())
    await site.open_event()
    link = await site.api("POST", f"/events/{site.event}/doors")
    (key,) = (await site.api("GET", "/keys"))["items"]
    await platform.stop()
    code, out = await platform.run("key", "revoke", key["id"])
    assert (code, "createDoorLink" in out, link["id"] in out) == (0, True, True), out
    assert "openEvent in evening-" in out and "bank details" in out, out


async def test_lost_and_emptied_files_of_the_old_directory_revoke_nothing(platform, tmp_path):
    _, grants, restore = await backed_up_site(platform, tmp_path / "backups")
    await grants["personal_data"].take_away()
    old = await move_away(platform)
    for file in old.glob("members.db*"):
        file.write_bytes(b"damaged" * 1_000)
    with closing(sqlite3.connect(old / "access.db")) as access:
        access.executescript("DELETE FROM api_keys; DROP TABLE stamp")  # as if it had been created anew
    _, out = await platform.run(*restore, "--later-data", str(old), "--json")
    assert json.loads(out)["may_have_returned"] == ["revoked API keys", "removed or demoted members"]
    await platform.start()
    assert await working(grants) == {"api_key", "member"}


async def test_a_backup_and_an_earlier_time_are_compared_with_the_replicas_end(tmp_path):
    async with running_machine(tmp_path, replica_settings(tmp_path / "replica")) as machine:
        _, grants, restore = await backed_up_site(machine, tmp_path / "backups")
        await machine.stop()
        earlier = datetime.now(UTC).isoformat()
        await machine.start()
        for name in ("api_key", "member", "personal_data"):
            await grants[name].take_away()
        await machine.wait_until_replicated()
        await machine.crash_and_wipe()
        trial = await machine.empty_clone("trial").restore("--at", earlier, "--trial")
        assert (len(trial["later_changes"]), trial["may_have_returned"]) == (3, [])
        assert (await machine.run(*restore))[0] == 0
        await machine.start()
        assert await working(grants) == {"session"}


async def test_a_restore_repeats_the_later_endings_of_memberships(platform, tmp_path):
    site = Site(platform.public, await platform.key())
    kinds = (access_kinds.current_membership, access_kinds.membership_domain, access_kinds.membership_list)
    grants = {kind.__name__: await kind(site) for kind in kinds}
    kept = await access_kinds.current_membership(site)
    assert (await platform.run("backup", str(tmp_path / "backups")))[0] == 0
    for grant in grants.values():
        await grant.take_away()
    old = await move_away(platform)
    backup = next((tmp_path / "backups").iterdir())
    code, out = await platform.run("restore", "--from", str(backup), "--later-data", str(old))
    assert (code, "1 membership(s)" in out) == (0, True), out
    await platform.start()
    assert await working(grants | {"kept": kept}) == {"kept"}
