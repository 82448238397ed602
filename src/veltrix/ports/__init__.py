"""Ports: the interfaces between the services and the outside world, each a `Protocol` with its contract.

Units are in the names. A method does what its docstring says, or raises an error of `errors.py`. After
`asyncio.CancelledError` the effect is unknown unless the docstring says otherwise. Each port has a suite in
`tests/support/conformance/suites` that every adapter passes.

List a new adapter in `tests/support/conformance/adapters.py`, or in its port's fixture in
`tests/fast/conformance`, and construct it in `app`. A new port also needs an adapter in `adapters/memory`,
and one for the simulator, such as `lab/simulator/beacon.py`.
"""
