"""What people see in a browser: the guests' `site`, the organizers' `console`, and the `kit` of both.

Templates and assets lie beside their modules. They are found by file name, which must be unique within `site`
and within `console`.
"""
