"""`veltrix load --browsers`: simulates many people buying tickets on the pages, and checks what they see.

`visit` models a person and the page scripts, `browser` the browser, and `pages` parses the HTML. `crowd`
schedules the visits, `checks` compares their results with the ledger, and `costs` measures the server. The
entry point is `command.execute`.
"""
