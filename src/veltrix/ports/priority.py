"""Tells adapters whether somebody waits for the current task."""

from __future__ import annotations

from contextvars import Context, ContextVar, copy_context
from typing import Final

is_background: Final = ContextVar("is_background", default=False)


def background_context() -> Context:
    """Return a context for a task that gives way to requests, as do the tasks that it creates."""
    context = copy_context()
    context.run(is_background.set, True)
    return context
