"""Tests of `plan_assignment`, which divides partitions evenly among the member processes of a group.

Each member computes its own plan (partitions to take and to give up) from the same etcd keys.
`Member.join_revision` orders the members by when they joined, and `Member.wanted_partitions` holds the
partitions that a member is willing to own.
"""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from veltrix.adapters.etcd.assignment import Member, Plan, format_ranges, parse_ranges, plan_assignment

EIGHT_PARTITIONS = frozenset(range(8))


class SimulatedGroup:
    """A group whose members apply their assignment plans to a shared table of owners."""

    def __init__(self, members: dict[str, Member], owners: dict[int, str] | None = None) -> None:
        self.members = members
        self.owners = dict(owners or {})
        self.moves = 0

    def settle(self) -> dict[str, set[int]]:
        """Apply plans until the assignment is stable, and return the partitions of each member."""
        for _ in range(100):
            plans = {name: plan_assignment(name, self.members, self.owners) for name in self.members}
            taken = [partition for plan in plans.values() for partition in plan.to_acquire]
            assert len(taken) == len(set(taken)), "two members claimed the same partition"
            for name, plan in plans.items():
                self.owners |= dict.fromkeys(plan.to_acquire, name)
                for partition in plan.to_hand_over:
                    assert self.owners.pop(partition) == name
                    self.moves += 1
            if not any(plan.to_acquire or plan.to_hand_over for plan in plans.values()):
                return {
                    name: {partition for partition, owner in self.owners.items() if owner == name}
                    for name in self.members
                }
        raise AssertionError("the assignment does not converge")


def test_single_member_owns_all_partitions():
    assert SimulatedGroup({"a": Member(join_revision=1, wanted_partitions=EIGHT_PARTITIONS)}).settle() == {
        "a": set(EIGHT_PARTITIONS)
    }


def test_new_member_gets_even_share_with_fewest_moves():
    group = SimulatedGroup(
        {
            "a": Member(join_revision=1, wanted_partitions=EIGHT_PARTITIONS),
            "b": Member(join_revision=2, wanted_partitions=EIGHT_PARTITIONS),
        },
        dict.fromkeys(EIGHT_PARTITIONS, "a"),
    )
    assert sorted(map(len, group.settle().values())) == [4, 4]
    assert group.moves == 4
    group.members["c"] = Member(join_revision=3, wanted_partitions=EIGHT_PARTITIONS)
    assert sorted(map(len, group.settle().values())) == [2, 3, 3]
    assert group.moves == 4 + 2


def test_partition_unwanted_by_one_member_goes_to_another():
    shares = SimulatedGroup(
        {
            "a": Member(join_revision=1, wanted_partitions=EIGHT_PARTITIONS),
            "b": Member(join_revision=2, wanted_partitions=EIGHT_PARTITIONS - {6, 7}),
        }
    ).settle()
    assert {6, 7} <= shares["a"]
    assert sorted(map(len, shares.values())) == [4, 4]
    shares = SimulatedGroup(
        {
            "a": Member(join_revision=1, wanted_partitions=EIGHT_PARTITIONS),
            "b": Member(join_revision=2, wanted_partitions=frozenset({0})),
        }
    ).settle()
    assert shares == {"a": set(EIGHT_PARTITIONS - {0}), "b": {0}} or shares["a"] == set(EIGHT_PARTITIONS)


def test_handover_in_progress_is_not_repeated_or_replaced():
    members = {
        "a": Member(join_revision=1, wanted_partitions=EIGHT_PARTITIONS),
        "b": Member(join_revision=2, wanted_partitions=EIGHT_PARTITIONS),
    }
    owners = dict.fromkeys(EIGHT_PARTITIONS, "a")
    first = plan_assignment("a", members, owners)
    assert len(first.to_hand_over) == 4
    assert plan_assignment("a", members, owners, first.to_hand_over).to_hand_over == ()


def test_member_does_nothing_until_its_own_key_is_visible():
    for members in ({}, {"b": Member(join_revision=1, wanted_partitions=EIGHT_PARTITIONS)}):
        assert plan_assignment("a", members, {0: "a"}) == Plan((), ())


@given(
    members=st.dictionaries(
        st.sampled_from("abcdef"),
        st.tuples(st.integers(1, 20), st.frozensets(st.integers(0, 11))),
        min_size=1,
    ),
    owners=st.dictionaries(st.integers(0, 11), st.sampled_from("abcdefxy")),
)
def test_assignment_converges_with_every_wanted_partition_owned(
    members: dict[str, tuple[int, frozenset[int]]], owners: dict[int, str]
):
    """The owners "x" and "y" are dead members whose keys remain."""
    live_members = {name: Member(joined, wants) for name, (joined, wants) in members.items()}
    # An owner that no longer wants what it owns releases it by itself.
    initial_owners = {
        partition: owner
        for partition, owner in owners.items()
        if owner not in live_members or partition in live_members[owner].wanted_partitions
    }
    shares = SimulatedGroup(live_members, initial_owners).settle()
    owned = set(initial_owners) | set().union(*shares.values())
    assert owned >= set().union(*(member.wanted_partitions for member in live_members.values()))
    if len({member.wanted_partitions for member in live_members.values()}) == 1 and set(
        initial_owners.values()
    ) <= set(live_members):
        sizes = [len(share) for share in shares.values()]
        assert max(sizes) - min(sizes) <= 1


@given(st.frozensets(st.integers(0, 5_000)))
def test_partition_ranges_round_trip_and_invalid_text_parses_as_empty(partitions: frozenset[int]):
    assert parse_ranges(format_ranges(partitions)) == partitions
    assert parse_ranges("x,1-,-3,½") == frozenset()
