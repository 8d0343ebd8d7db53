"""The parts of the level `fleets`, which scenarios use too.

application     three workflows that start each other as children, and their clients
operator        gives each worker its fleet and its code, and changes them during a seed
"""
