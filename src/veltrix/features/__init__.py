"""What people do with Veltrix, in one package for each topic.

A feature has the API operations, jobs and records of its topic. Its rules are in `domain`, and its HTML is in
`pages`.
"""
