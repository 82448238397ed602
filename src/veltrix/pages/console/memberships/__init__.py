"""Pages for membership lists, which are a tab of the organization's people."""
