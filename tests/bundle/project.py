"""A new project outside the checkout, for the quickstart of a page."""

import os
import re
import shutil
import subprocess
import textwrap

from bundle.names import NAMES
from tests.support.children import ROOT

GO_PROXY = (ROOT / "dist/go").as_uri()
BUILD_TIMEOUT_S = 600
"""The first build has to download and compile the dependencies."""


class Quickstart:
    """The first code blocks of a page, and its first command that shows an output."""

    def __init__(self, page):
        self._text = (ROOT / page).read_text()
        command, printed = re.findall(r"    \$ (.+)\n((?:    .+\n)+)", self._text)[0]
        self.command, self.printed = command.split(), textwrap.dedent(printed)

    def block(self, language):
        return re.findall(rf"(?s)```{language}\n(.*?)```", self._text)[0]


class Project:
    """An empty folder. Its commands have only the given tools on the PATH, and so no Python."""

    def __init__(self, home, tools, **variables):
        self.folder, path = home / "my shop", home / "tools"
        for folder in (self.folder, path):
            folder.mkdir()
        for name in tools:
            tool = shutil.which(name)
            assert tool, f"this check needs {name}"
            (path / name).symlink_to(tool)
        # The other variables may say how the tools reach their registries.
        kept = {name: text for name, text in os.environ.items() if not name.startswith("FUSEE_")}
        self._variables = kept | {"PATH": str(path)} | variables

    def write(self, name, text):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def run(self, *command, cwd=None, code=0, **variables):
        """Return the command's output, and also its errors if it is expected to fail."""
        done = subprocess.run(
            command,
            cwd=cwd or self.folder,
            env=self._variables | variables,
            capture_output=True,
            text=True,
            timeout=BUILD_TIMEOUT_S,
            check=False,
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr if code else done.stdout


class GoProject(Project):
    """A new module with an empty cache. Each command must name its source of other modules."""

    def __init__(self, home, *tools):
        super().__init__(
            home,
            ["go", *tools],
            HOME=str(home),
            XDG_CONFIG_HOME=str(home),
            GOCACHE=subprocess.check_output(["go", "env", "GOCACHE"], text=True).strip(),
            GOMODCACHE=str(home / "modules"),
            GOFLAGS="-modcacherw",  # Otherwise pytest cannot remove the downloaded module.
            GOPROXY="off",
            GOSUMDB="off",
            GOTOOLCHAIN="local",
        )
        self.run("go", "telemetry", "off")
        self.run("go", "mod", "init", "shop")


def go_quickstart(home):
    """Return a project with the program of docs/languages/go.md and the packed module."""
    project = GoProject(home)
    project.run("go", "get", f"{NAMES.go}@latest", GOPROXY=GO_PROXY)
    project.write("main.go", Quickstart("docs/languages/go.md").block("go"))
    return project
