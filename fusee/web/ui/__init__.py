"""The web UI: pages that the server renders, one stylesheet and one script.

Every page lies directly below the root, and names a run in its query string. Links are therefore
relative, which works at any mount point, and no character of an ID has a meaning in a path.
"""
