"""The previous release's own tests run, unchanged, against the present package and SDKs.

`make test-previous-LANGUAGE` runs `LANGUAGE_checks.py`. `exclusions.py` lists the tests that no
longer apply.
"""
