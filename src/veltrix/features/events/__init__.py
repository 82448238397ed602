"""Creates, reads, changes, copies and cancels events, and lists their access codes."""
