"""The registration API: create, read, change, transfer, list, export and count registrations."""
