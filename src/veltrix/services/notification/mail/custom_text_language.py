"""The template language in which organizers customize mails: a subset of Jinja2 with a predictable cost.

A template can insert values, choose with `if`, and repeat with `for` over a literal list or range. It cannot
compute, call, define or include anything. Its cost therefore follows from its source: the body of `{% for i
in range(10) %}` counts ten times. An expensive template is rejected when it is saved.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final

from jinja2 import StrictUndefined, Template, TemplateError, TemplateSyntaxError, nodes
from jinja2.sandbox import ImmutableSandboxedEnvironment

from veltrix.domain import limits
from veltrix.domain.validation.event import Fault

FILTERS: Final = frozenset({"upper", "lower", "title", "capitalize", "trim", "e", "escape"})
_LOOP_ATTRIBUTES: Final = frozenset({"index", "index0", "first", "last", "length"})
"""The attributes of Jinja2's `loop` variable that templates may use."""
_VALUE_CHARS: Final = 500  # the assumed length of a value when the size of the output is estimated
_COMPOUND: Final = (
    nodes.And,
    nodes.Or,
    nodes.Not,
    nodes.Compare,
    nodes.Operand,
    nodes.CondExpr,
    nodes.Tuple,
    nodes.List,
)
"""The expressions that are allowed if all their operands are."""
_CONSTRUCT_NAMES: Final[Mapping[type[nodes.Node], str]] = {
    nodes.Macro: "macro",
    nodes.CallBlock: "call",
    nodes.Assign: "set",
    nodes.AssignBlock: "set",
    nodes.Include: "include",
    nodes.Import: "import",
    nodes.FromImport: "import",
    nodes.Extends: "extends",
    nodes.Block: "block",
    nodes.FilterBlock: "filter",
    nodes.With: "with",
    nodes.Concat: "~",
    nodes.Dict: "{…}",
    nodes.Test: "is …",
}
"""The names of unsupported constructs in error messages."""


class TemplateFault(ValueError):
    """A validation or rendering error in a template. `field` names the input, such as `subject` or `html`."""

    def __init__(self, field: str, code: str, **params: object) -> None:
        details = "".join(f", {name}={value!r}" for name, value in params.items())
        super().__init__(f"{field}: {code}{details}")
        self.fault = Fault(field, code, params)


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """The variables that a template may use."""

    common: frozenset[str]
    """The variables whose values are the same for all recipients."""
    personal: frozenset[str]
    """The variables that differ by recipient. They can be output, but not tested or filtered.

    A template is rendered once for many recipients, so it only sees placeholders for these values.
    """
    allows_personal: bool = True
    """Whether personal variables are allowed at all. They are not allowed in a subject."""


def compile_template(field: str, source: str, vocabulary: Vocabulary, *, html: bool) -> Template:
    """Validate and compile a template. Raises `TemplateFault`."""
    environment = _environment(autoescape=html)
    try:
        source = _with_open_comments_as_text(environment, source)
        tree = environment.parse(source)  # unlike compiling, this does not compute anything
        _Checker(field, vocabulary).check(tree)
        return environment.from_string(source)
    except TemplateSyntaxError as error:
        raise TemplateFault(field, "template_syntax", line=error.lineno, reason=error.message) from None
    except RecursionError:
        raise _too_deep(field) from None
    except (TemplateError, SyntaxError, ValueError, OverflowError) as error:
        if isinstance(error, TemplateFault):  # the checker's own fault, which is a ValueError too
            raise
        raise TemplateFault(field, "template_unreadable", reason=error) from None


def variables_in(source: str) -> set[str]:
    """Return the names of the variables in a valid template."""
    environment = _environment(autoescape=False)
    tree = environment.parse(_with_open_comments_as_text(environment, source))
    return {node.name for node in tree.find_all(nodes.Name)}


def _with_open_comments_as_text(environment: ImmutableSandboxedEnvironment, source: str) -> str:
    """Escape each `{#` that is never closed, so that Markdown's `{#anchor}` is not read as a comment."""
    try:
        environment.parse(source)
    except TemplateSyntaxError:
        commented, end, rest = source.rpartition("#}")
        return commented + end + rest.replace("{#", '{{ "{#" }}')
    return source


def render_custom_template(field: str, template: Template, values: Mapping[str, Any]) -> str:
    """Render a template with these values. Raises `TemplateFault`."""
    try:
        output = template.render(values)
    except (TemplateError, ValueError, TypeError, ArithmeticError, LookupError, AttributeError) as error:
        raise TemplateFault(field, "template_fails", reason=error) from None
    if len(output) > limits.TEMPLATE_OUTPUT_MAX_CHARS:
        raise _too_large(field)
    return output


@lru_cache(maxsize=2)
def _environment(*, autoescape: bool) -> ImmutableSandboxedEnvironment:
    environment = ImmutableSandboxedEnvironment(
        autoescape=autoescape,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        cache_size=0,
    )
    environment.globals.clear()
    environment.globals["range"] = range  # only of literal numbers, see `_iterations`
    return environment


class _Checker:
    """Walks a template's syntax tree, rejects unsupported syntax, and adds up the rendering cost.

    In all methods, `times` is how often the enclosing loops repeat a node, and `depth` is its nesting level.
    """

    def __init__(self, field: str, vocabulary: Vocabulary) -> None:
        self._field = field
        self._vocabulary = vocabulary
        self._loop_variables: list[str] = []
        self._steps = 0
        self._chars = 0
        self._longest_literal = 0  # any filter may receive it through a loop variable

    def check(self, tree: nodes.Template) -> None:
        """Raise `TemplateFault` if the template uses unsupported syntax or is too expensive."""
        self._longest_literal = max((len(str(node.value)) for node in tree.find_all(nodes.Const)), default=0)
        self._check_body(tree.body, times=1, depth=1)

    def _fault(self, node: nodes.Node, code: str, **params: object) -> TemplateFault:
        return TemplateFault(self._field, code, line=node.lineno, **params)

    def _check_body(self, body: list[nodes.Node], times: int, depth: int) -> None:
        for node in body:
            self._add_steps(times, depth)
            if isinstance(node, nodes.Output):
                for part in node.nodes:
                    self._check_output(part, times, depth)
            elif isinstance(node, nodes.If):
                self._check_expression(node.test, times, depth + 1)
                self._check_body([*node.body, *node.elif_, *node.else_], times, depth + 1)
            elif isinstance(node, nodes.For):
                self._check_loop(node, times, depth)
            else:
                raise self._unsupported(node)

    def _check_loop(self, node: nodes.For, times: int, depth: int) -> None:
        if not isinstance(node.target, nodes.Name) or node.recursive or node.test is not None:
            raise self._fault(node, "template_for")
        times *= max(1, self._iterations(node.iter))
        if times > limits.TEMPLATE_LOOP_MAX:
            raise self._fault(node, "template_repeats", times=times, most=limits.TEMPLATE_LOOP_MAX)
        self._loop_variables.append(node.target.name)
        self._check_body(node.body, times, depth + 1)
        self._loop_variables.pop()
        self._check_body(node.else_, times, depth + 1)

    def _iterations(self, node: nodes.Node) -> int:
        """Return a loop's iteration count, which must be evident from literals."""
        if isinstance(node, nodes.List | nodes.Tuple):
            for item in node.items:
                if not isinstance(item, nodes.Const):
                    raise self._fault(item, "template_computed")
            return len(node.items)
        if isinstance(node, nodes.Call) and isinstance(node.node, nodes.Name) and node.node.name == "range":
            numbers = [argument.value for argument in node.args if isinstance(argument, nodes.Const)]
            only_positional = not node.kwargs and node.dyn_args is None and node.dyn_kwargs is None
            if (
                only_positional
                and len(numbers) == len(node.args)
                and all(type(number) is int for number in numbers)
            ):
                try:
                    return len(range(*numbers))
                except OverflowError:
                    return limits.TEMPLATE_LOOP_MAX + 1
                except (TypeError, ValueError):
                    pass
        raise self._fault(node, "template_length")

    def _check_output(self, node: nodes.Node, times: int, depth: int) -> None:
        """Check an output node and add its estimated size. Personal values may only be output unchanged."""
        if isinstance(node, nodes.TemplateData):
            self._chars += times * len(node.data)
        else:
            self._chars += times * _VALUE_CHARS
        if self._chars > limits.TEMPLATE_OUTPUT_MAX_CHARS:
            raise _too_large(self._field)
        if isinstance(node, nodes.TemplateData):
            return
        if (
            isinstance(node, nodes.Name)
            and node.name in self._vocabulary.personal
            and self._vocabulary.allows_personal
        ):
            return
        self._check_expression(node, times, depth + 1)

    def _check_expression(self, node: nodes.Node, times: int, depth: int) -> None:
        self._add_steps(times, depth)
        if isinstance(node, nodes.Const):
            return
        if isinstance(node, nodes.Name):
            self._check_name(node)
        elif isinstance(node, nodes.Filter):
            if node.node is None or node.name not in FILTERS or node.args or node.kwargs:
                filters = ", ".join(sorted(FILTERS))
                raise self._fault(node, "template_filter", given=node.name, expected=filters)
            # A filter's cost grows with its input, so assume that it gets the template's longest literal.
            self._add_steps(times * (self._longest_literal // _VALUE_CHARS), depth)
            for operand in _filter_operands(node):
                self._check_expression(operand, times, depth + 1)
        elif isinstance(node, nodes.Getattr):
            if not isinstance(node.node, nodes.Name) or node.node.name != "loop" or not self._loop_variables:
                raise self._unsupported(node)
            if node.attr not in _LOOP_ATTRIBUTES:
                raise self._fault(
                    node, "template_loop", given=node.attr, expected=", ".join(sorted(_LOOP_ATTRIBUTES))
                )
        elif isinstance(node, _COMPOUND):
            for child in node.iter_child_nodes():
                self._check_expression(child, times, depth + 1)
        else:
            raise self._unsupported(node)

    def _check_name(self, node: nodes.Name) -> None:
        """Allow common and loop variables.

        `_check_output` has already accepted valid uses of personal ones.
        """
        name = node.name
        if name in self._vocabulary.common or name in self._loop_variables:
            return
        allowed = sorted(
            self._vocabulary.common
            | (self._vocabulary.personal if self._vocabulary.allows_personal else set())
        )
        if not allowed:
            raise self._fault(node, "template_no_variables", given=name)
        if name not in self._vocabulary.personal:
            raise self._fault(node, "template_unknown", given=name, expected=", ".join(allowed))
        if not self._vocabulary.allows_personal:
            raise self._fault(node, "template_personal", given=name, expected=", ".join(allowed))
        raise self._fault(node, "template_placed", given=name, example=f"{{{{ {name} }}}}")

    def _unsupported(self, node: nodes.Node) -> TemplateFault:
        if isinstance(node, nodes.Call):
            return self._fault(node, "template_call")
        if isinstance(node, nodes.Getattr | nodes.Getitem):
            return self._fault(node, "template_part")
        return self._fault(node, "template_no", what=_CONSTRUCT_NAMES.get(type(node), type(node).__name__))

    def _add_steps(self, times: int, depth: int) -> None:
        if depth > limits.TEMPLATE_DEPTH_MAX:
            raise _too_deep(self._field)
        self._steps += times
        if self._steps > limits.TEMPLATE_STEPS_MAX:
            raise TemplateFault(self._field, "template_steps", most=limits.TEMPLATE_STEPS_MAX)


def _filter_operands(node: nodes.Filter) -> Iterator[nodes.Node]:
    """Yield the filtered value, and any unpacked arguments, as in `title | trim(**{"chars": "x"})`.

    Ordinary filter arguments are rejected, but templates that are already stored may have unpacked ones.
    """
    for child in node.iter_child_nodes():
        if child is node.dyn_kwargs and isinstance(child, nodes.Dict):
            for pair in child.items:
                yield from pair.iter_child_nodes()
        else:
            yield child


def _too_deep(field: str) -> TemplateFault:
    return TemplateFault(field, "template_deep", most=limits.TEMPLATE_DEPTH_MAX)


def _too_large(field: str) -> TemplateFault:
    return TemplateFault(field, "template_long", most=limits.TEMPLATE_OUTPUT_MAX_CHARS)
