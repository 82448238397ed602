"""`veltrix member` lets people into the console."""

import json


def test_inviting_an_address_again_gives_a_new_link_to_the_same_member(here, tmp_path):
    """The team has one Ada, with the last role; who has no address is a new member each time."""

    data = ("--data", str(tmp_path / "data"))

    def invite(role, *more, organizer="acme"):
        done = here("member", "invite", "--organizer", organizer, "--role", role, *more, *data, "--json")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)["url"]

    links = {
        invite("owner", "--name", "Ada", "--email", "ada@example.org"),
        invite("viewer", "--email", "Ada@Example.org"),
        invite("owner", "--email", "ada@example.org", organizer="other"),
        invite("door"),
        invite("door"),
    }
    assert len(links) == 5
    team = json.loads(here("member", "list", "--organizer", "acme", *data, "--json").stdout)
    assert [(each["role"], each["name"]) for each in team] == [("viewer", "Ada"), ("door", ""), ("door", "")]
    removed = here("member", "remove", team[0]["id"], *data)
    assert removed.returncode == 0
    assert here("member", "remove", team[0]["id"], *data).returncode == 1
