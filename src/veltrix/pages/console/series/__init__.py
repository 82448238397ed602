"""Console pages for a series (a recurring event): its occurrences, recurrence, attendees, money and
passes.
"""
