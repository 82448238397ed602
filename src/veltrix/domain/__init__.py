"""The business rules as pure code.

A command requests a change; deciding it yields facts that record what happened.

Nothing here does I/O, reads a clock, or generates random numbers. Time, randomness and secrets are arguments,
so the same code runs in a service, in an audit and in the simulator.

Read the modules in this order: `events.event`, `orders.registration`, `commands`, `facts`, `outcomes`,
`state`, `decider`.
"""
