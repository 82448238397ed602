"""The organizers' to-do list (tasks), its notifications, and the search across events."""
