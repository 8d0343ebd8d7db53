"""Each language's public API is compared with its releases by a tool of that language.

`make test-api-LANGUAGE` installs the tool, and runs `LANGUAGE_checks.py`.
"""

import os


def tool(variable):
    """Return the path of a tool, which the make target has installed."""
    assert variable in os.environ, f"run this file by its make target, which sets {variable}"
    return os.environ[variable]


def unexplained(differences, allowed):
    """Return each release's differences that are not allowed, and the allowances without a use.

    `differences` maps each release to what the tool has reported. `allowed` maps a difference that
    breaks no program to the reason.
    """
    assert differences, "no release was compared"
    reported = set().union(*differences.values())
    return [
        *(
            f"since {commit}: {one}"
            for commit, found in differences.items()
            for one in sorted(set(found) - set(allowed))
        ),
        *(f"allowed, but not reported: {one}" for one in allowed if one not in reported),
    ]
