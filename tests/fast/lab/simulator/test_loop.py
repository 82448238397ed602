"""Tests the simulator's deterministic asyncio event loop: virtual time, scheduling, crashes and pauses.

One loop runs many simulated processes. `loop.start_process(host)` starts a process, `loop.spawn()` runs a
task in it, and `loop.schedule_after()` schedules a callback in it.
"""

from __future__ import annotations

import asyncio
import gc
import weakref
from contextlib import suppress
from random import Random

import pytest

from tests.support.work import lines_at_most
from veltrix.lab.simulator.loop import SimulatedLoop, Stalled

DAY_S = 86_400.0


@pytest.fixture
def loop():
    loop = SimulatedLoop(Random(1))
    yield loop
    loop.dispose()


def interleaving(seed: int) -> str:
    """Return the order in which the loop schedules three hosts that do the same work."""
    loop = SimulatedLoop(Random(seed))
    trace = []

    async def work(name: str) -> None:
        for _ in range(5):
            trace.append(name)
            await asyncio.sleep(0)

    async def main() -> None:
        await asyncio.gather(*(loop.spawn(loop.start_process(name), work(name)) for name in "abc"))

    loop.run(main())
    loop.dispose()
    return "".join(trace)


def test_the_seed_decides_the_order():
    assert interleaving(1) == interleaving(1)
    assert len({interleaving(seed) for seed in range(20)}) > 10


def test_callbacks_of_one_host_run_in_scheduling_order(loop: SimulatedLoop):
    trace: list[int] = []
    done = loop.create_future()

    async def main() -> None:
        for number in range(50):
            loop.call_soon(trace.append, number)
        loop.call_soon(done.set_result, None)
        await done

    loop.run(main())
    assert trace == list(range(50))


def test_sleeping_advances_virtual_time_without_waiting(loop: SimulatedLoop):
    with lines_at_most(1_000):
        loop.run(asyncio.sleep(DAY_S - 1))
    assert loop.time() == DAY_S - 1


def test_timers_fire_by_deadline_then_creation_order_unless_cancelled(loop: SimulatedLoop):
    random = Random(2)
    trace: list[tuple[float, int]] = []
    expected: list[tuple[float, int, bool]] = []

    def schedule_timers(count: int) -> None:
        for _ in range(count):
            delay_s = random.choice([0.0, 0.0625, 0.125, 1.0, random.random(), 50 * random.random()])
            when_s = loop.time() + delay_s
            number = len(expected)
            timer = loop.call_later(delay_s, on_timer, number)
            cancelled = random.random() < 0.3
            expected.append((when_s, number, cancelled))
            if cancelled:
                timer.cancel()

    def on_timer(number: int) -> None:
        trace.append((loop.time(), number))
        if len(expected) < 2_000:
            schedule_timers(3)

    schedule_timers(50)
    loop.run(asyncio.sleep(200))
    assert len(expected) >= 2_000
    assert trace == sorted((when_s, number) for when_s, number, cancelled in expected if not cancelled)


def test_asyncio_primitives_behave_as_on_a_real_loop(loop: SimulatedLoop):

    async def main() -> list[object]:
        queue: asyncio.Queue[int] = asyncio.Queue(1)
        lock = asyncio.Lock()
        event = asyncio.Event()

        async def produce() -> None:
            async with lock:
                for number in range(3):
                    await queue.put(number)
            event.set()

        async def consume() -> list[int]:
            return [await queue.get() for _ in range(3)]

        received = await asyncio.gather(produce(), consume())
        await event.wait()
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(5):
                await loop.create_future()
        inner = asyncio.ensure_future(asyncio.sleep(1, "shielded"))
        outer = asyncio.create_task(asyncio.wait_for(asyncio.shield(inner), 0.5))
        with pytest.raises(TimeoutError):
            await outer
        return [received, await inner, loop.time()]

    assert loop.run(main()) == [[None, [0, 1, 2]], "shielded", 6.0]


def test_crashed_process_runs_no_timers_tasks_or_finally_blocks(loop: SimulatedLoop):
    trace: list[str] = []

    async def child() -> None:
        try:
            await asyncio.sleep(5)
            trace.append("child woke up")
        finally:
            trace.append("child's finally")

    async def work() -> None:
        try:
            asyncio.get_running_loop().call_later(3, trace.append, "timer")
            await asyncio.gather(child(), asyncio.sleep(2))
        finally:
            trace.append("finally")

    async def main() -> bool:
        process = loop.start_process("a")
        task = loop.spawn(process, work())
        await asyncio.sleep(1)
        loop.crash(process)
        await asyncio.wait({task}, timeout=60)
        return task.done()

    assert loop.run(main()) is False
    assert trace == []
    loop.dispose()


def test_message_survives_a_sender_crash_but_not_a_receiver_crash(loop: SimulatedLoop):
    received: list[str] = []

    async def main() -> None:
        sender, receiver = loop.start_process("sender"), loop.start_process("receiver")

        async def send() -> None:
            loop.schedule_after(receiver, 1, received.append, "hello")

        await loop.spawn(sender, send())
        loop.crash(sender)
        await asyncio.sleep(2)
        loop.schedule_after(receiver, 1, received.append, "too late")
        loop.crash(receiver)
        await asyncio.sleep(2)

    loop.run(main())
    assert received == ["hello"]


def test_paused_process_runs_its_timers_late_after_resuming(loop: SimulatedLoop):
    trace: list[float] = []

    async def work() -> None:
        for _ in range(3):
            await asyncio.sleep(1)
            trace.append(loop.time())

    async def main() -> None:
        process = loop.start_process("a")
        task = loop.spawn(process, work())
        await asyncio.sleep(1.5)
        loop.pause(process)
        await asyncio.sleep(10)
        assert trace == [1.0]
        loop.resume(process)
        await task

    loop.run(main())
    assert trace == [1.0, 11.5, 12.5]


def test_slow_process_consumes_virtual_time_without_delaying_others(loop: SimulatedLoop):

    async def spin() -> float:
        for _ in range(10):
            await asyncio.sleep(0)
        return loop.time()

    async def main() -> tuple[float, float]:
        slow, quick = loop.start_process("slow"), loop.start_process("quick")
        slow.step_s = 0.1  # virtual time that each callback takes
        return await asyncio.gather(loop.spawn(slow, spin()), loop.spawn(quick, spin()))

    slow_s, quick_s = loop.run(main())
    assert quick_s == 0.0
    assert slow_s == pytest.approx(1.0)


def test_deadlock_timeout_and_busy_loop_raise_stalled(loop: SimulatedLoop):
    """By default, `run` times out after one simulated day."""

    async def busy_loop() -> None:
        while True:  # noqa: ASYNC110 - a deliberate busy loop
            await asyncio.sleep(0)

    async def wait_forever() -> None:
        await asyncio.get_running_loop().create_future()

    with pytest.raises(Stalled, match="nobody"):
        loop.run(wait_forever())
    with pytest.raises(Stalled, match="not done"):
        loop.run(asyncio.sleep(2 * DAY_S))
    with pytest.raises(Stalled, match="circle"):
        SimulatedLoop(Random(1)).run(busy_loop())


def test_unhandled_callback_exception_is_recorded(loop: SimulatedLoop):

    async def main() -> None:
        process = loop.start_process("a")
        loop.schedule_after(process, 1, lambda: 1 / 0)
        await asyncio.sleep(2)

    loop.run(main())
    (defect,) = loop.defects
    assert "ZeroDivisionError" in defect


def test_async_generator_is_closed_unless_its_process_crashed(loop: SimulatedLoop):
    closed: list[str] = []

    async def numbers(name: str):
        try:
            while True:
                yield 1
        finally:
            closed.append(name)

    async def work(name: str) -> None:
        async for _ in numbers(name):
            break
        with suppress(TimeoutError):
            async with asyncio.timeout(5):
                await asyncio.get_running_loop().create_future()

    async def hold(name: str) -> None:
        async for _ in numbers(name):
            await asyncio.sleep(100)

    async def main() -> None:
        crashed = loop.start_process("b")
        task = loop.spawn(crashed, hold("b"))
        await loop.spawn(loop.start_process("a"), work("a"))
        loop.crash(crashed)
        assert not task.done()
        await asyncio.sleep(1)

    loop.run(main())
    assert closed == ["a"]


def test_failed_future_can_be_collected_after_its_loop():
    loop = SimulatedLoop(Random(1))
    unraisable = list[object]()
    future = loop.create_future()
    future.set_exception(ValueError("too late"))
    loop.dispose()
    loop.__dict__.clear()  # the garbage collector may clear the loop first
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("sys.unraisablehook", unraisable.append)
        del future
    assert unraisable == []


def test_an_asynchronous_generator_may_outlive_its_loop():
    """A run empties its loop at the end, and the garbage collector may find a generator only later."""
    loop = SimulatedLoop(Random(1))

    async def numbers():
        yield 1

    async def begin():
        generator = numbers()
        await anext(generator)
        return generator

    generator = loop.run(begin(), 1.0)
    reference = weakref.ref(generator)
    loop.dispose()
    vars(loop).clear()
    del generator
    gc.collect()
    assert reference() is None
