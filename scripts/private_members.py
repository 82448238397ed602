"""A mypy plugin that keeps an order's raw list of items within the packages that decide, encode and store it.

The list mixes people, further members of group tickets, add-ons and donations, and a reader easily forgets
one of them. The field cannot have a private name, because its name is part of the stored format.
"""

from collections.abc import Callable
from pathlib import Path

from mypy.plugin import AttributeContext, MethodContext, Plugin
from mypy.types import Type

_ORDER = "veltrix.domain.orders.registration.Registration"
_SOURCE = Path(__file__).resolve().parents[1] / "src" / "veltrix"
_OWNERS = ("domain", "encoding", "schemas", "adapters", "lab")
"""The lab's invariants check what is stored, so they must not depend on the selections."""
_ADVICE = "An order's raw items are private: ask for tickets(), priced_units(), addons() or donations()"


def _check_reader(context: AttributeContext | MethodContext) -> None:
    reader = Path(context.api.path).resolve()
    if not any(reader.is_relative_to(_SOURCE / owner) for owner in _OWNERS):
        context.api.fail(_ADVICE, context.context)


def _checked_attribute(context: AttributeContext) -> Type:
    _check_reader(context)
    return context.default_attr_type


def _checked_call(context: MethodContext) -> Type:
    _check_reader(context)
    return context.default_return_type


class _PrivateMembers(Plugin):
    def get_attribute_hook(self, fullname: str) -> Callable[[AttributeContext], Type] | None:
        return _checked_attribute if fullname == f"{_ORDER}.seats" else None

    def get_method_hook(self, fullname: str) -> Callable[[MethodContext], Type] | None:
        return _checked_call if fullname == f"{_ORDER}.active_tickets" else None


def plugin(_version: str) -> type[Plugin]:
    return _PrivateMembers
