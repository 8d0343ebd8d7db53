"""Recognize text that was probably not meant as a local path.

Almost any text is a valid relative path. An engine would create it, and then start without its
runs, or keep its backup on the very disk that the backup should outlive.
"""

import os
import re
from pathlib import Path

from fusee.base.patterns import lazy_pattern

_PLAIN = re.compile(r"[\w./ -]*")
_QUOTES = lazy_pattern(r"""^["'“‘`]|["”]$""")
_VARIABLE = lazy_pattern(r"\$[{(]\w+|(^|/)(\$[A-Z_][A-Z0-9_]*|%[A-Z_]+%)(/|$)|\{\{.*\}\}")
_BUCKET_FORMS = (
    ("s3", r"arn:aws[\w-]*:s3:::(?P<path>.+)"),
    ("s3", r"(s3a?|r2|b2|minio):/*(?P<path>.+)"),
    ("s3", r"s3([.-][\w.-]+)?\.amazonaws\.com/(?P<path>.+)"),
    ("s3", r"(?P<path>[\w.-]+?)\.s3([.-][\w.-]+)?\.amazonaws\.com(/.*)?"),
    ("gs", r"(gc?s:/*|storage\.googleapis\.com/)(?P<path>.+)"),
    ("az", r"(az:/*|azure:/*|\w+\.blob\.core\.windows\.net/)(?P<path>.+)"),
)
_BUCKET_DOMAINS = (".amazonaws.com", ".googleapis.com", ".windows.net")
_REMOTE = lazy_pattern(r"[\w.-]+@[\w.\[\]:-]+:|[\w-]+(\.[\w-]+)+:/|\\\\\w|(sftp|ssh|nfs|smb):")


def check_not_mistaken(text: str) -> None:
    """Raise ValueError, with the likely meaning, if the part that does not exist yet is suspect."""
    new = _missing_part(text)
    if _PLAIN.fullmatch(new) and not any(domain in new.lower() for domain in _BUCKET_DOMAINS):
        return  # Nothing below can match, so an ordinary path compiles none of those patterns.
    if _QUOTES.search(new):
        meaning = (
            "the quotes would be part of the name; remove them. Docker's --env-file, for example,"
            " keeps the quotes around a value"
        )
    elif _VARIABLE.search(new):
        meaning = "this looks like a variable, which Fusee does not expand; write its value"
    elif "://" in text:
        return  # The setting's own check decides about a URL.
    elif url := _bucket_url(new):
        meaning = f'this looks like a bucket, which backup.url takes as "{url}"'
    elif new.startswith("arn:"):
        meaning = 'this is an ARN; backup.url takes a bucket as "s3://bucket/prefix"'
    elif _REMOTE.match(new):
        meaning = "this looks like a folder on another host; mount it, and give the local path"
    else:
        return
    raise ValueError(f"{meaning}. If you do mean a local path of this name, create it first")


def _missing_part(text: str) -> str:
    """Return the path from its first component that does not exist."""
    parts = Path(text).parts
    for count in range(len(parts), 0, -1):
        if os.path.lexists(Path(*parts[:count])):
            return "/".join(parts[count:])
    return "/".join(parts)


def _bucket_url(text: str) -> str | None:
    for scheme, pattern in _BUCKET_FORMS:
        if found := re.fullmatch(pattern, text, re.IGNORECASE):
            return f"{scheme}://{found['path']}"
    return None
