"""Request and response bodies that several features share, with their validation."""
