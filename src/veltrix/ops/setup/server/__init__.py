"""`veltrix setup`: turns a Debian or Ubuntu machine into a server."""
