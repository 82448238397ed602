"""Compatibility with versions 1 to 10 of the business rules, which operators may still have pinned.

These versions predate accounts and the bookkeeping journal. `accounts` derives an account from a registration
that they stored. `commands` translates payment commands in both directions. `invoices` builds invoice lines
as they did. `versions` computes the rules version that a command needs.
"""
