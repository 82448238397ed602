"""Tells adapters whether the current task is background work, for which no request waits."""

from __future__ import annotations

from contextvars import Context, ContextVar, copy_context
from typing import Final

is_background: Final = ContextVar("is_background", default=False)


def background_context() -> Context:
    """Return a context that marks a task, and the tasks that it creates, as background work."""
    context = copy_context()
    context.run(is_background.set, True)
    return context
