"""Server-sent events: free seats, queue positions, and changes of events and registrations."""
