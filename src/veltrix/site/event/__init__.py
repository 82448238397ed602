"""Pages before registering: an event or series, the list of events, embedded forms and the queue."""
