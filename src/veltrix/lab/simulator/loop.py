"""An event loop with virtual time, a seeded order of hosts, and hosts that crash and pause.

Every callback belongs to the process of a host, which it inherits through its context. Callbacks of one
process run in the order in which they were scheduled, as asyncio guarantees; which process runs next is
random. Time advances only when no process has anything to do. After a crash nothing of that process runs
again, not even `finally`. Threads, sockets and real processes raise errors.
"""

from __future__ import annotations

import asyncio
import heapq
import sys
import warnings
import weakref
from asyncio import events
from collections import Counter, defaultdict, deque
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from contextvars import Context, ContextVar, copy_context
from functools import partial
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any, Final, NoReturn, TypeVar

TIMER_SLOT_S: Final = 0.0625
"""The width of the time slots in which `Timers` keeps timers that are not yet in its heap."""
ScheduledCall = Any  # (call, context); the call is None in a cancelled handle
Timer = tuple[float, int, "SimProcess", ScheduledCall]  # (due time, serial number, process, call)


class Timers:
    """Timers sorted by virtual time and then by the order in which they were set.

    Most are set seconds ahead and cancelled before they are due. So only timers that are due soon are kept
    in a heap; the others wait unsorted in slots by time.
    """

    def __init__(self) -> None:
        self.heap: list[Timer] = []
        self._slots: dict[int, list[Timer]] = defaultdict(list)
        self._heap_end_s = 0.0
        self._numbers = count()

    def set(self, when_s: float, process: SimProcess, item: ScheduledCall) -> None:
        """Schedule a call for a process."""
        timer = when_s, next(self._numbers), process, item
        if when_s < self._heap_end_s:
            heapq.heappush(self.heap, timer)
        else:
            self._slots[int(when_s / TIMER_SLOT_S)].append(timer)

    def refill_heap(self) -> bool:
        """Move the earliest slot's uncancelled timers into the empty heap.

        Return False if no slot is left.
        """
        if self._slots:
            slot = min(self._slots)
            self._heap_end_s = (slot + 1) * TIMER_SLOT_S
            # `timer[3]` is the `ScheduledCall`, whose first item is None once it is cancelled.
            self.heap += [timer for timer in self._slots.pop(slot) if timer[3][0] is not None]
            heapq.heapify(self.heap)
            return True
        return False

    def clear(self) -> None:
        """Remove all timers."""
        self.heap.clear()
        self._slots.clear()


T = TypeVar("T")

STEPS_PER_INSTANT_MAX: Final = 100_000
"""The number of steps at one instant after which a run counts as an endless loop."""


class Forbidden(Exception):
    """Simulated code used a thread, a socket, a real process or clock."""


class Stalled(Exception):
    """The simulation cannot continue: nothing is left to do, the time is over, or it is in an endless
    loop."""


CURRENT_PROCESS: ContextVar[SimProcess] = ContextVar("CURRENT_PROCESS")
Call = tuple[Any, ...]  # a callback and its arguments
_TimeoutWaiter = tuple[float, asyncio.Future[Any], "SimProcess", Callable[..., object]]


class SimProcess:
    """One process of a host, from its start to its crash."""

    def __init__(self, host: str, number: int) -> None:
        self.host = host
        self.number = number
        self.ended = False
        self.paused = False
        self.resumed_s = -1.0  # when the process last resumed after a pause
        self.step_s = 0.0
        """Virtual time that one callback takes. Above zero the host is slow."""
        self.ready: deque[ScheduledCall] = deque()
        self.throttled = False
        self.idle = True
        """Whether the process can run but has no pending callback.

        Code that adds one must wake the process.
        """
        self.tasks: list[asyncio.Task[Any]] = []
        self.task_count_after_pruning = 0
        self.context = Context()
        self.context.run(CURRENT_PROCESS.set, self)

    def __repr__(self) -> str:
        return f"{self.host}#{self.number}"


class _Handle(list[Any]):
    """A call and its context, which the caller can cancel.

    asyncio's own class checks for debug mode each time, and a class with named fields takes three times as
    long to create.
    """

    __slots__ = ()

    def cancel(self) -> None:
        """Cancel the call and release what it refers to."""
        self[0] = None


# The base class has forty abstract methods, mostly for sockets, that this loop does not implement.
_EventLoop: Any = Any if TYPE_CHECKING else asyncio.AbstractEventLoop


class SimulatedLoop(_EventLoop):  # type: ignore[misc]  # the base class is Any
    """The event loop. Observers, fault injectors and the test itself run in the pseudo-process `outside`."""

    _closed = True
    """A class-level default for futures that are finalized after the instance's attributes have been
    cleared.
    """

    def __init__(self, random: Random) -> None:
        self.outside = SimProcess("outside", 0)
        self.steps = 0
        self.defects: list[str] = []
        self.environment: list[Callable[[], AbstractContextManager[None]]] = []
        """Context managers that are active while the loop runs."""
        self._random = random
        self.now_s = 0.0
        self.timers = Timers()
        self._timeout_waiters: dict[float, deque[_TimeoutWaiter]] = defaultdict(deque)
        self._runnable: list[SimProcess] = []
        self._process_counts: Counter[str] = Counter()
        self._all_processes = [self.outside]
        self._generators: weakref.WeakKeyDictionary[Any, SimProcess] = weakref.WeakKeyDictionary()
        self._discarded: deque[object] = deque()
        self._closed = False
        self.create_future: Callable[[], asyncio.Future[Any]] = partial(asyncio.Future, loop=self)

    # -- hosts -----------------------------------------------------------------------------------

    def start_process(self, host: str) -> SimProcess:
        """Return a new process of a host."""
        self._process_counts[host] += 1
        process = SimProcess(host, self._process_counts[host])
        self._all_processes.append(process)
        return process

    def spawn(self, process: SimProcess, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Run a coroutine as part of a process."""
        context = copy_context()
        context.run(CURRENT_PROCESS.set, process)
        return self.create_task(coroutine, context=context)

    def schedule_at(self, process: SimProcess, when_s: float, *call: Any) -> None:
        """Call a callback with its arguments at a virtual time, on behalf of a process."""
        self.timers.set(when_s, process, (call, process.context))

    def schedule_after(self, process: SimProcess, delay_s: float, *call: Any) -> None:
        """Call a callback with its arguments after some virtual seconds, on behalf of a process."""
        self.timers.set(self.now_s + delay_s, process, (call, process.context))

    def call_on_timeout(
        self,
        future: asyncio.Future[Any],
        process: SimProcess,
        timeout_s: float,
        callback: Callable[..., object],
    ) -> None:
        """Call `callback(future)` on behalf of a process unless `future` is done within the timeout.

        Timeouts are rare, so waiters with the same timeout share one queue and one timer.
        """
        waiters = self._timeout_waiters[timeout_s]
        if not waiters:
            self.schedule_after(self.outside, timeout_s, self._expire_waiters, waiters)
        waiters.append((self.now_s + timeout_s, future, process, callback))

    def crash(self, process: SimProcess) -> None:
        """End a process between two of its callbacks."""
        process.ended = True
        self._suspend(process)
        # Present and future callbacks go to a queue that never runs. The queue keeps their coroutines
        # alive, because garbage collection would run their `finally` blocks.
        self._discarded.extend(process.ready)
        process.ready = self._discarded

    def pause(self, process: SimProcess) -> None:
        """Stop a process (SIGSTOP). Its timers continue, and their calls wait."""
        process.paused = True
        self._suspend(process)

    def resume(self, process: SimProcess) -> None:
        """Continue a paused process."""
        process.paused = False
        process.resumed_s = self.now_s
        self._wake(process)

    def skip(self, seconds: float) -> None:
        """Advance time at once, as if every host had been paused. The timers in between run late."""
        self.now_s += seconds
        for process in self._all_processes:
            process.resumed_s = self.now_s

    # -- running ---------------------------------------------------------------------------------

    def run(self, main: Coroutine[Any, Any, T], timeout_s: float = 86_400.0) -> T:
        """Run `main` in the process `outside`. Raises `Stalled` after `timeout_s` virtual seconds."""
        task = self.spawn(self.outside, main)
        self._run_until(task, self.now_s + timeout_s)
        return task.result()

    def run_until_complete(self, future: Any) -> Any:
        """Run until the future is done; asyncio's runners use this for a test's fixtures and body."""
        task = asyncio.ensure_future(future, loop=self)
        self._run_until(task, self.now_s + 86_400.0)
        return task.result()

    async def shutdown_asyncgens(self) -> None:
        """Do nothing: asynchronous generators end with their processes."""

    async def shutdown_default_executor(self, *_: object) -> None:
        """Do nothing: there are no threads."""

    def dispose(self) -> None:
        """End the simulation. `finally` blocks of crashed processes run now, when they have no effect any
        more."""
        self._closed = True
        waiting = [task for process in self._all_processes for task in process.tasks if not task.done()]
        with warnings.catch_warnings():
            # A `finally` that awaits finds no loop any more; what it would have awaited is no defect.
            warnings.simplefilter("ignore", RuntimeWarning)
            for task in waiting:
                task._log_destroy_pending = False  # type: ignore[attr-defined]  # as asyncio.gather does
                with suppress(BaseException):
                    task.get_coro().close()
            for process in self._all_processes:
                process.tasks.clear()
                process.ready.clear()
            for container in (waiting, self._all_processes, self._discarded, self.timers, self._runnable):
                container.clear()

    close = dispose

    def _run_until(self, done: asyncio.Future[Any], deadline_s: float) -> None:
        with self._running():
            self._run_steps(done, deadline_s)

    def _run_steps(self, done: asyncio.Future[Any], deadline_s: float) -> None:
        """Run callbacks of randomly chosen processes until the future `done` completes.

        Time advances to the next timer when all processes are idle. If only one timer is due, it runs without
        being queued.
        """
        random = self._random.random
        processes = self._runnable
        timers = self.timers.heap
        finished = done.done
        pop = heapq.heappop
        step_limit = self.steps + STEPS_PER_INSTANT_MAX
        while not finished():
            if processes:
                process = processes[0] if len(processes) == 1 else processes[int(random() * len(processes))]
                ready = process.ready
                call, context = ready.popleft()
                if not ready:
                    process.idle = True
                    processes.remove(process)
                if call is None:
                    continue
            else:
                if not timers:
                    if not self.timers.refill_heap():
                        raise Stalled(f"at {self.now_s:.6f} s nobody has anything left to do")
                    continue
                when_s, _, process, item = pop(timers)
                call, context = item
                if call is None or process.ended:
                    continue
                if when_s > self.now_s:
                    if when_s > deadline_s:
                        raise Stalled(f"not done at {deadline_s:.0f} simulated seconds")
                    self.now_s, step_limit = when_s, self.steps + STEPS_PER_INSTANT_MAX
                if not process.idle or (timers and timers[0][0] <= self.now_s):
                    self._enqueue(process, item)
                    self._enqueue_due_timers()
                    continue
            self.steps = steps = self.steps + 1
            if steps > step_limit:
                raise Stalled(
                    f"{STEPS_PER_INSTANT_MAX} steps at {self.now_s:.6f} s: something goes in a circle"
                )
            if process.step_s:
                self._throttle(process)
            try:
                context.run(*call)
            except (SystemExit, KeyboardInterrupt):
                raise
            except BaseException as error:
                name = getattr(call[0], "__qualname__", "")  # no repr: addresses differ between runs
                self.call_exception_handler({"message": f"in {name}", "exception": error})

    def _expire_waiters(self, waiters: deque[_TimeoutWaiter]) -> None:
        """Time out the overdue waiters of a queue, and set a timer for the next pending one."""
        while waiters:
            until_s, future, process, callback = waiters[0]
            if not future.done():
                if until_s > self.now_s:
                    self.schedule_at(self.outside, until_s, self._expire_waiters, waiters)
                    return
                if not process.ended:
                    self._enqueue(process, ((callback, future), process.context))
            waiters.popleft()

    def _enqueue_due_timers(self) -> None:
        """Queue the calls of all timers that are due at this instant."""
        timers = self.timers.heap
        while timers and timers[0][0] <= self.now_s:
            _, _, process, item = heapq.heappop(timers)
            if item[0] is not None and not process.ended:
                self._enqueue(process, item)

    def _throttle(self, process: SimProcess) -> None:
        """Keep a slow process from running for a while after each step."""
        process.throttled = True
        self._suspend(process)
        self.schedule_at(self.outside, self.now_s + process.step_s, self._end_throttle, process)

    def _end_throttle(self, process: SimProcess) -> None:
        process.throttled = False
        self._wake(process)

    def _enqueue(self, process: SimProcess, item: ScheduledCall) -> None:
        process.ready.append(item)
        if process.idle:
            process.idle = False
            self._runnable.append(process)

    def _wake(self, process: SimProcess) -> None:
        if process.paused or process.throttled or process.ended or process in self._runnable:
            return
        process.idle = not process.ready
        if process.ready:
            self._runnable.append(process)

    def _suspend(self, process: SimProcess) -> None:
        process.idle = False
        if process in self._runnable:
            self._runnable.remove(process)

    @contextmanager
    def _running(self) -> Generator[None]:
        hooks = sys.get_asyncgen_hooks()
        sys.set_asyncgen_hooks(firstiter=self._generator_begins, finalizer=self._generator_ends)
        events._set_running_loop(self)
        try:
            with ExitStack() as stack:
                for context_manager in self.environment:
                    stack.enter_context(context_manager())
                yield
        finally:
            events._set_running_loop(None)
            sys.set_asyncgen_hooks(*hooks)

    def _generator_begins(self, generator: AsyncGenerator[Any, Any]) -> None:
        self._generators[generator] = CURRENT_PROCESS.get(self.outside)

    def _generator_ends(self, generator: AsyncGenerator[Any, Any]) -> None:
        if self._closed:  # the garbage collector may find it after the loop has been emptied
            return
        process = self._generators.get(generator, self.outside)
        if process.ended:
            self._discarded.append(generator)
        else:
            _ = self.spawn(process, _close_generator(generator))

    # -- asyncio's loop interface ----------------------------------------------------------------

    def time(self) -> float:
        """Return virtual seconds since the start."""
        return self.now_s

    def call_soon(self, *call: Any, context: Context | None = None) -> asyncio.Handle:
        """Schedule a call for its process's next turn.

        Futures and tasks pass a context and never cancel the call, so they need no handle.
        """
        item = _Handle((call, copy_context())) if context is None else (call, context)
        process = item[1].get(CURRENT_PROCESS, self.outside)
        process.ready.append(item)
        if process.idle:
            process.idle = False
            self._runnable.append(process)
        return item  # type: ignore[return-value]  # callers only use `cancel`

    def call_later(self, delay: float, *call: Any, context: Context | None = None) -> asyncio.TimerHandle:
        """Schedule a call after `delay` virtual seconds."""
        if context is None:
            context = copy_context()
        timer = _Handle((call, context))
        self.timers.set(self.now_s + delay, context.get(CURRENT_PROCESS, self.outside), timer)
        return timer  # type: ignore[return-value]  # callers only use `cancel`

    def call_at(self, when: float, *call: Any, context: Context | None = None) -> asyncio.TimerHandle:
        """Schedule a call at a virtual time."""
        return self.call_later(when - self.now_s, *call, context=context)

    def create_task(
        self, coro: Any, *, name: str | None = None, context: Context | None = None
    ) -> asyncio.Task[Any]:
        """Create a task that belongs to the process of its creator."""
        if context is None:
            process = CURRENT_PROCESS.get(self.outside)
        else:
            process = context.get(CURRENT_PROCESS, self.outside)
        name = name or process.host  # asyncio's default names depend on earlier runs
        task: asyncio.Task[Any] = asyncio.Task(coro, loop=self, name=name, context=context)
        # Keep waiting tasks alive, or garbage collection would run their `finally` after a crash.
        tasks = process.tasks
        tasks.append(task)
        if len(tasks) > 2 * process.task_count_after_pruning + 64:
            tasks[:] = [other for other in tasks if not other.done()]
            process.task_count_after_pruning = len(tasks)
        return task

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        """Record an unhandled exception as a defect of the simulated code."""
        error = context.get("exception")
        if not self._closed:
            self.defects.append(f"{context.get('message', '')}: {type(error).__name__}: {error}")

    get_debug = staticmethod(bool)
    """Return False, because debug mode would read the real clock.

    asyncio calls this for every future and task, and `bool()` is a fast way to return False.
    """

    def is_running(self) -> bool:
        """Return whether this is the running loop."""
        return events._get_running_loop() is self

    def set_debug(self, enabled: bool) -> None:
        """Do nothing: there is no debug mode."""

    def is_closed(self) -> bool:
        """Return whether the simulation is over."""
        return self._closed

    def current_process(self) -> SimProcess:
        """Return the process whose callback is running."""
        return CURRENT_PROCESS.get(self.outside)

    def call_soon_threadsafe(self, *_: Any, **__: Any) -> NoReturn:
        """Raise an error: there are no threads."""
        raise Forbidden("call_soon_threadsafe: simulated code has no threads")

    def run_in_executor(self, *_: Any, **__: Any) -> NoReturn:
        """Raise an error: there are no threads."""
        raise Forbidden("run_in_executor: simulated code has no threads")


async def _close_generator(generator: AsyncGenerator[Any, Any]) -> None:
    await generator.aclose()
