"""The public HTML pages, for visitors, buyers and attendees. The organizers' pages are in `console`."""
