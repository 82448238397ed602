"""The registration service: wires all features together, serves HTTP requests and generates the OpenAPI
description."""
