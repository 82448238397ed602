"""Actions and exports for many registrations, and the API that shows and stops jobs."""
