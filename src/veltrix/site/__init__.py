"""The public HTML pages, for guests."""
