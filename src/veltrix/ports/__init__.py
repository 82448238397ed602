"""Ports: the interfaces between the services and the outside world, each a `Protocol` with its contract.

Units are in the names. A method does what its docstring says, or raises an error of `errors.py`. After
`asyncio.CancelledError` the effect is unknown unless the docstring says otherwise. Each port has a suite in
`tests/support/conformance/suites` that every adapter passes.
"""
