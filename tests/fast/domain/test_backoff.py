"""The delays of retry loops."""

from veltrix.domain.backoff import Backoff, backoff_delay_s


def delays_s(backoff: Backoff, count: int) -> list[float]:
    return [backoff.next_delay_s() for _ in range(count)]


def test_delay_doubles_up_to_the_maximum_and_begins_again_after_a_reset():
    backoff = Backoff(1, 5)
    assert delays_s(backoff, 2) == [1, 2]
    assert not backoff.is_at_max
    assert backoff.next_delay_s() == 4
    assert backoff.is_at_max
    assert delays_s(backoff, 2) == [5, 5]
    backoff.reset()
    assert delays_s(backoff, 2) == [1, 2]


def test_delay_does_not_jump_when_the_maximum_is_raised():
    backoff = Backoff(1, 4)
    delays_s(backoff, 100)
    backoff.max_s = 60
    assert delays_s(backoff, 3) == [4, 8, 16]


def test_any_stored_count_of_failures_gives_a_delay():
    assert [backoff_delay_s(0.5, 60, failures) for failures in (0, 3, 10**9)] == [0.5, 4, 60]
