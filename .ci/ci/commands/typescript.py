"""The checks of the TypeScript SDK and its examples."""

from ci.commands.shell import PYTHON, SERIAL_PYTEST, WITH_HOST, in_order, inside, make

SHOP = "examples/typescript_shop"
_BUILT_SHOP = f"{SHOP}/dist/main.js"
_RUNNERS = "typescript/tools/runners"


def install(*folders: str) -> str:
    """Return a command that installs the npm packages of these folders."""
    return make(*(f"{folder}/node_modules/.package-lock.json" for folder in folders))


def lint(folder: str) -> str:
    """Return a command that lints an example with the SDK's linter."""
    return inside(folder, '"$OLDPWD/typescript/node_modules/.bin/biome" check .')


QUICK = in_order(
    WITH_HOST,
    make(_BUILT_SHOP),
    install(_RUNNERS),
    inside("typescript", "npm run --silent lint", "npm test --silent"),
    lint(SHOP),
    lint("examples/manual/typescript"),
)
SLOW = in_order(
    WITH_HOST,
    make("docs-typescript", _BUILT_SHOP),
    inside("typescript", "npm run --silent test:slow"),
    f"{SERIAL_PYTEST} -n 2 tests/cluster/typescript_demo_checks.py"
    " tests/compat/typescript_checks.py",
)
FRAMEWORKS = in_order(
    WITH_HOST,
    install("typescript/tools/frameworks"),
    inside("typescript", "npm run --silent test:frameworks"),
)
MANUAL = in_order(
    WITH_HOST,
    install(_RUNNERS),
    inside(
        "typescript",
        "npm run --silent pretest",
        "node --test --test-reporter=spec --test-timeout=300000"
        " build/test/manual.test.js build/test/tools.test.js",
    ),
)
AI_CHAT = in_order(
    make("examples/ai_chat/dist/server.js"),
    lint("examples/ai_chat"),
    f"{SERIAL_PYTEST} tests/examples/ai_chat_checks.py",
)
CHAT_MODEL = in_order(
    install("typescript"),
    inside("typescript", "npm run --silent build"),
    f".ci/chat-model {PYTHON} -q tests/chat_model/kill_checks.py",
)
