"""An owner's names, which all differ from the placeholders and from each other."""

from bundle.names import Names

OWNER = Names(
    repository="https://git.example/Acme/flow",
    authors="Acme Söhne, Inc.",
    pypi="acme-flow",
    npm="@acme/workflows",
    go="git.example/Acme/flow.git/go",  # With .git, Go asks no web server for the repository.
    maven="example.acme.flow",
    crate="workflows-acme",
    galaxy="acme",
    chart="flow",
)
OPTIONS = [f"--{option}={name}" for option, name in OWNER._asdict().items()]
