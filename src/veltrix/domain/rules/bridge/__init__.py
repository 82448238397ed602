"""The bridge between the journal and rules versions 1 to 10, which operators may still have pinned.

`accounts` derives an account from a registration as those rules stored it. `commands` translates the commands
about money in both directions. `invoices` has the lines that those rules put on an invoice.
`versions` says which version a command needs.
"""
