"""`veltrix load --browsers`: many people buy a ticket on the pages, and what each of them sees is checked.

`visit` says what a person and the pages' scripts do. `browser` does the rest of a browser's work, with what
`pages` finds in the HTML. `crowd` lets everybody arrive, `checks` compares what they saw with the ledger, and
`costs` measures the server. `command.execute` does it all.
"""
