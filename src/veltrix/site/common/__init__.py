"""What all public pages share: rendering, forms, and the views of events and registrations."""
