"""Regular expressions that are compiled when they are first used.

Compiling a long pattern takes as long as importing several modules, and most processes never use
the patterns for errors or for unusual input.
"""

import re
from typing import Any, cast


class _LazyPattern:
    def __init__(self, source: str, flags: int) -> None:
        self._source = source
        self._flags = flags

    def __getattr__(self, name: str) -> Any:
        # Python calls this only for a missing attribute, so later uses cost nothing extra.
        value = getattr(re.compile(self._source, self._flags), name)
        setattr(self, name, value)
        return value


def lazy_pattern(source: str, flags: int = 0) -> re.Pattern[str]:
    """Like `re.compile`, but compile at the first use of a method. Do not pass it to `re.sub`."""
    return cast("re.Pattern[str]", _LazyPattern(source, flags))
