"""`veltrix member` manages the team members who can sign in to the console."""

import json


def test_inviting_an_address_again_gives_a_new_link_to_the_same_member(run_in_process, tmp_path):
    """The last role wins. An invitation without an address always creates a new member."""

    data = ("--data", str(tmp_path / "data"))

    def invite(role, *options, organizer="acme"):
        result = run_in_process(
            "member", "invite", "--organizer", organizer, "--role", role, *options, *data, "--json"
        )
        assert result.returncode == 0, result.stderr
        return json.loads(result.stdout)["url"]

    links = {
        invite("owner", "--name", "Ada", "--email", "ada@example.org"),
        invite("viewer", "--email", "Ada@Example.org"),
        invite("owner", "--email", "ada@example.org", organizer="other"),
        invite("door"),
        invite("door"),
    }
    assert len(links) == 5
    team = json.loads(run_in_process("member", "list", "--organizer", "acme", *data, "--json").stdout)
    assert [(member["role"], member["name"]) for member in team] == [
        ("viewer", "Ada"),
        ("door", ""),
        ("door", ""),
    ]
    removed = run_in_process("member", "remove", team[0]["id"], *data)
    assert removed.returncode == 0
    assert run_in_process("member", "remove", team[0]["id"], *data).returncode == 1


def test_without_a_role_a_member_keeps_theirs_and_a_new_member_is_an_owner(run_in_process, tmp_path):
    common = ("--organizer", "acme", "--data", str(tmp_path / "data"), "--json")

    def invite(email, *options):
        result = run_in_process("member", "invite", "--email", email, *options, *common)
        return json.loads(result.stdout)["role"]

    assert invite("ada@example.org", "--role", "viewer") == invite("ada@example.org") == "viewer"
    assert invite("bo@example.org") == "owner"
    team = json.loads(run_in_process("member", "list", *common).stdout)
    assert [member["role"] for member in team] == ["viewer", "owner"]
