"""The files in rust/ that record the manual's code and the public surface.

`python -m tests.rust.records` writes both. Review the diff of api.txt: a line that has gone breaks
programs.
"""

import html
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]
CRATE = ROOT / "rust"
MANUAL = CRATE / "tests/sdk/manual.rs"
SURFACE = CRATE / "tests/api.txt"
FEATURES = ("--features", "native-tls,opentelemetry")
_DECLARATION = re.compile(
    r'<(h3|h4|pre) class="(?:code-header|rust item-decl)">(.*?)</\1>', re.DOTALL
)
_NOT_PROMISED = re.compile(r"UnwindSafe for|Freeze for|UnsafeUnpin for|StructuralPartialEq for")


def manual_code():
    blocks = re.findall(
        r"```rust\n(.*?)```", (ROOT / "docs/languages/rust.md").read_text(), re.DOTALL
    )
    header = (
        "// The code of docs/languages/rust.md, which `python -m tests.rust.records` copies here.\n"
    )
    return "\n".join([header, *blocks])


def surface(*options):
    """Return a line for each declaration that rustdoc shows, including `Send` and `Sync`."""
    subprocess.run(["cargo", "clean", "-q", "--doc"], cwd=CRATE, check=True)
    command = ["cargo", "rustdoc", "-q", "--locked", *options, "--", "-Dwarnings"]
    subprocess.run(command, cwd=CRATE, check=True)
    docs, lines = CRATE / "target/doc/fusee", set()
    for page in docs.rglob("*.*.html"):
        item = "::".join([*page.parent.relative_to(docs).parts, page.name.split(".")[1]])
        text = page.read_text().partition('id="blanket-implementations"')[0]
        text = re.sub(r'id="deref-methods.*?id="trait-implementations"', "", text, flags=re.DOTALL)
        for _, markup in _DECLARATION.findall(text):
            shown = re.sub(r"<summary.*?</summary>|ⓘ", "", markup.replace("<div", " <div"))
            line = " ".join(html.unescape(re.sub(r"<[^>]*>", "", shown)).split())
            if re.match(r"pub |type |#|impl.* for ", line) and not _NOT_PROMISED.search(line):
                lines.add(f"{item}: {line}")
    return sorted(lines)


if __name__ == "__main__":
    MANUAL.write_text(manual_code())
    SURFACE.write_text("\n".join(surface(*FEATURES)) + "\n")
