"""Tests following and sale alerts on a real server, with its mails and a restore."""

from datetime import UTC, datetime, timedelta

from tests.support.e2e.followers import mailed_text, sign_up


async def test_a_sale_alert_survives_a_kill_and_a_restore_repeats_a_removal(platform, tmp_path):
    key = await platform.key()
    opens_at = (datetime.now(UTC) + timedelta(minutes=14)).isoformat(timespec="seconds")
    event = await platform.open_event(key, windows=[{"opens_at": opens_at}])
    async with platform.organizer(key) as client:
        await client.put("/v1/follow-settings", json={"follow": True, "sale_alerts": True})
    await sign_up(platform, f"/sale-alert/{event}", "cy@example.org")
    await platform.kill()
    await platform.start()
    for email in "ada@example.org", "bo@example.org":
        await sign_up(platform, "/follow/acme", email)
    assert "The sale opens:" in await mailed_text(platform, "cy@example.org", 2)

    assert (await platform.run("backup", str(tmp_path / "backups")))[0] == 0
    async with platform.organizer(key) as client:
        (bo,) = (await client.get("/v1/followers", params={"q": "bo@"})).json()["items"]
        assert (await client.delete(f"/v1/followers/{bo['id']}")).status_code == 204
    await platform.stop()
    later = platform.directory.rename(platform.directory.with_name("later"))
    backup = next((tmp_path / "backups").iterdir())
    code, out = await platform.run("restore", "--from", str(backup), "--later-data", str(later))
    assert (code, "1 follower(s)" in out) == (0, True), out
    await platform.start()
    async with platform.organizer(key) as client:
        followers = (await client.get("/v1/followers")).json()["items"]
    assert [follower["email"] for follower in followers] == ["ada@example.org"]
