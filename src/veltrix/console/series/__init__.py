"""A series in the console: its dates, recurrence, people, money and passes."""
