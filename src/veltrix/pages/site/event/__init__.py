"""The pages that visitors see before registering: event, series, event list, embedded forms and the queue."""
