"""The registration service: connects all features, receives HTTP requests and describes the API."""
