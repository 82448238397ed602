"""Code shared by all public pages: rendering, form parsing, and view models of events and registrations."""
