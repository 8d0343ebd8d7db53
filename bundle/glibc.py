"""Adds the C library that the launcher uses on a machine without glibc, with its notices."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

from bundle.licenses import Component
from bundle.target import BUNDLED_GLIBC, GLIBC_FOLDER, GLIBC_LIBRARIES, LOADER

if TYPE_CHECKING:
    from pathlib import Path

    from bundle.conda import Environment
    from bundle.target import Target

_SOURCE = """\
{loader} and the files in {folder} are the GNU C Library, under the GNU Lesser General
Public License in COPYING.LIB. They are unchanged files of this package, which conda-forge
distributes as {package}:

    {address}

Their complete source code, with its patches and build scripts, is the source package

    {source}.src.rpm

of the same distribution. You may replace these files with your own build of glibc {version}
or later.
"""


def copy(toolchain: Environment, target: Target, folder: Path, scratch: Path) -> Component:
    """Copy the loader and the libraries as they are, and return their licence and origin."""
    root = toolchain.prefix / target.triple / "sysroot"
    (folder / GLIBC_FOLDER).mkdir()
    for library in GLIBC_LIBRARIES:
        shutil.copy(root / "lib64" / library, folder / GLIBC_FOLDER)
    shutil.copy(root / target.system_loader[1:], folder / LOADER)

    recipe = (toolchain.info(target.sysroot) / "recipe/meta.yaml").read_text()
    ((address, source),) = re.findall(rf"url: (\S+/(glibc-\d\S+)\.{target.machine}\.rpm)", recipe)
    notice = scratch / "SOURCE.txt"
    places = {"loader": LOADER, "folder": GLIBC_FOLDER, "address": address, "source": source}
    notice.write_text(_SOURCE.format(package=target.sysroot, version=BUNDLED_GLIBC, **places))
    texts = [root / "usr/share/licenses/glibc", notice]
    return Component("glibc", BUNDLED_GLIBC, "LGPL-2.1-or-later", texts)
