"""The cluster on which the demo runs: the lab, or a context that the user has named."""

from __future__ import annotations

import secrets
from pathlib import Path

from cluster.kubernetes_lab import lab
from cluster.lab.shell import run

_CONTEXT_FLAGS = {"kubectl": "--context", "helm": "--kube-context"}


class Target:
    """A new namespace. Without a context, every command runs inside the lab."""

    def __init__(self, context: str | None, registry: str | None) -> None:
        self.namespace = f"fusee-demo-{secrets.token_hex(3)}"
        self._context = context
        self._prefix = f"{registry.rstrip('/')}/" if registry else ""

    def command(self, program: str, *arguments: str) -> list[str]:
        """Return a command line of kubectl or helm. None relies on a current context."""
        words = (f"--namespace={self.namespace}", *arguments)
        if self._context:
            return [program, f"{_CONTEXT_FLAGS[program]}={self._context}", *words]
        return lab.CONTROL.command(program, *words)

    def kubectl(self, *arguments: str) -> str:
        """Return the output of kubectl."""
        return run(*self.command("kubectl", *arguments))

    def helm(self, *arguments: str) -> str:
        """Return the output of helm."""
        return run(*self.command("helm", *arguments))

    def image(self, release: str) -> str:
        """Return an image's name. It is unique, because a node may have those of earlier demos."""
        return f"{self._prefix}shop:{self.namespace}-{release}"

    def build(self, release: str, dockerfile: Path, context: Path) -> None:
        """Build an image, and push it to where the nodes can pull it."""
        if self._context:
            run("docker", "build", "--tag", self.image(release), "--file", dockerfile, context)
            run("docker", "push", self.image(release))
        else:
            lab.build(self.image(release), dockerfile, context)
