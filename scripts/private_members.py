"""A mypy plugin that keeps raw values, which are easily misread, within the packages that own them. It also
checks the arguments of `veltrix.domain.values.replace`, as mypy does for `dataclasses.replace`.

An order's list of items mixes people, further members of group tickets, add-ons and donations. An event's
times stay stored when a postponement abandons them. These fields cannot have private names, because their
names are part of the stored format or of the API.
"""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from mypy.expandtype import expand_type_by_instance
from mypy.nodes import ARG_NAMED_OPT, ARG_POS
from mypy.plugin import AttributeContext, FunctionSigContext, MethodContext, Plugin
from mypy.types import CallableType, FunctionLike, Instance, Type, get_proper_type

_SOURCE = Path(__file__).resolve().parents[1] / "src" / "veltrix"
_STORAGE = ("domain", "formats/encoding", "foundation/schemas", "adapters", "lab")
"""The lab's invariants check what is stored, so they must not depend on the accessors."""
_SCHEDULING = (
    "features/events",
    "features/rescheduling",
    "features/series",
    "pages/console/setup",
    "pages/console/tickets",
    "pages/console/series",
)
"""The packages that set and move times."""


@dataclass(frozen=True)
class _Restriction:
    owners: tuple[str, ...]
    advice: str

    def checked_attribute(self, context: AttributeContext) -> Type:
        self._check_reader(context)
        return context.default_attr_type

    def checked_call(self, context: MethodContext) -> Type:
        self._check_reader(context)
        return context.default_return_type

    def _check_reader(self, context: AttributeContext | MethodContext) -> None:
        reader = Path(context.api.path).resolve()
        if not any(reader.is_relative_to(_SOURCE / owner) for owner in self.owners):
            context.api.fail(self.advice, context.context)


_ITEMS = _Restriction(
    _STORAGE, "An order's raw items are private: ask for tickets(), priced_units(), addons() or donations()"
)
_TIMES = _Restriction(
    _STORAGE + _SCHEDULING,
    "A stored time may be abandoned: ask for starts_ms() or actual(), or for planned_start to sort or label",
)
_RESTRICTIONS = {
    f"veltrix.{class_name}.{member}": restriction
    for class_name, members, restriction in (
        ("domain.orders.registration.Registration", ("items", "active_tickets"), _ITEMS),
        ("domain.events.event.EventSpec", ("starts_local", "ends_local"), _TIMES),
        ("domain.events.days.Day", ("starts_local", "ends_local"), _TIMES),
        ("foundation.schemas.events.EventOut", ("starts_at", "ends_at", "start_time", "end_time"), _TIMES),
        ("foundation.schemas.days.DayOut", ("starts_at", "ends_at"), _TIMES),
    )
    for member in members
}


def _replace_signature(context: FunctionSigContext) -> FunctionLike:
    """Accept the keywords of the value's constructor, each of them optionally."""
    value = get_proper_type(context.api.get_expression_type(context.args[0][0]))
    method = value.type.get_method("__init__") if isinstance(value, Instance) else None
    if not (isinstance(value, Instance) and method and isinstance(method.type, CallableType)):
        return context.default_signature
    constructor = expand_type_by_instance(method.type, value)
    return context.default_signature.copy_modified(
        arg_names=[None, *constructor.arg_names[1:]],
        arg_types=[value, *constructor.arg_types[1:]],
        arg_kinds=[ARG_POS, *[ARG_NAMED_OPT] * len(constructor.arg_kinds[1:])],
        ret_type=value,
        variables=[],
    )


class _PrivateMembers(Plugin):
    def get_function_signature_hook(
        self, fullname: str
    ) -> Callable[[FunctionSigContext], FunctionLike] | None:
        return _replace_signature if fullname == "veltrix.domain.values.replace" else None

    def get_attribute_hook(self, fullname: str) -> Callable[[AttributeContext], Type] | None:
        return _RESTRICTIONS[fullname].checked_attribute if fullname in _RESTRICTIONS else None

    def get_method_hook(self, fullname: str) -> Callable[[MethodContext], Type] | None:
        return _RESTRICTIONS[fullname].checked_call if fullname in _RESTRICTIONS else None


def plugin(_version: str) -> type[Plugin]:
    return _PrivateMembers
