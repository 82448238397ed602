"""An event's Tickets page (ticket types, extras, codes and limits), seating plan and time slots."""
