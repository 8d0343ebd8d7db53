"""Build each SDK's interpreter of the conformance suite, and return its command."""

from __future__ import annotations

import os
from pathlib import Path

from bench.engines import java
from bench.engines.sdk import run_build
from bench.harness.deployment import ROOT


def _typescript(cache: Path) -> list[str]:
    package = ROOT / "typescript"
    if not (package / "node_modules").is_dir():
        run_build(package, "npm", "ci")
    run_build(package, "npm", "run", "pretest")
    return ["node", str(package / "build" / "test" / "conformance" / "main.js")]


def _go(cache: Path) -> list[str]:
    program = str(cache / "go" / "conformance")
    run_build(ROOT / "go" / "internal" / "conformance", "go", "build", "-o", program)
    return [program]


def _java(cache: Path) -> list[str]:
    tests = java.SDK / "src" / "test" / "java"
    java.compile_program("fusee", cache, *(tests / "fusee" / "conformance").glob("*.java"))
    output = cache / "java" / "fusee"
    return ["java", "-cp", f"{output}{os.pathsep}{output}/*", "fusee.conformance.Main"]


def _rust(cache: Path) -> list[str]:
    target = cache / "rust" / "fusee"
    options = "--release", "--example=conformance", f"--target-dir={target}"
    run_build(ROOT / "rust", "cargo", "build", *options)
    return [str(target / "release" / "examples" / "conformance")]


BUILDS = {"typescript": _typescript, "go": _go, "java": _java, "rust": _rust}
