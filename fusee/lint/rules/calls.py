"""Calls whose result or effect differs on replay: clocks, randomness, I/O and threads."""

import ast
import re
from collections.abc import Iterator
from typing import NamedTuple

from fusee.lint.finding import Rule, Violation
from fusee.lint.origins import last_name, origins
from fusee.lint.uses import is_only_logged
from fusee.lint.workflow_code import WorkflowFunction


class _Forbidden(NamedTuple):
    pattern: str
    """A regular expression for full names, with a space between the alternatives."""
    rule: Rule
    advice: str


_TO_A_STEP = "move it into a step"
_CLOCK_ADVICE = "reads the clock, which differs on replay; use ctx.now()"
_RANDOM_ADVICE = "differs on replay; use ctx.random() or ctx.rng"
_FORBIDDEN = (
    _Forbidden(
        r"datetime\.datetime\.(now|utcnow|today) datetime\.date\.today"
        r" time\.(time|monotonic|perf_counter|process_time|thread_time|clock_gettime)(_ns)?"
        r" django\.utils\.timezone\.now (arrow|pendulum)\.(now|utcnow|today)"
        r" pandas\.Timestamp\.(now|today)",
        Rule.CLOCK,
        _CLOCK_ADVICE,
    ),
    _Forbidden(r"time\.sleep", Rule.CLOCK, "blocks the event loop; use `await ctx.sleep(...)`"),
    _Forbidden(r"uuid\.uuid[14678]", Rule.RANDOMNESS, "differs on replay; use ctx.uuid4()"),
    _Forbidden(
        r"random\.(?!Random$)\w+ secrets\.(?!compare_digest$)\w+ os\.(urandom|getrandom)"
        r" numpy\.random\.(?!(default_rng|RandomState)$)[a-z_]+",
        Rule.RANDOMNESS,
        _RANDOM_ADVICE,
    ),
    _Forbidden(
        r"builtins\.(open|input) (io|gzip|bz2|lzma|shelve|tarfile)\.open glob\.i?glob"
        r" os\.(open|listdir|scandir|walk|stat|remove|unlink|rename|replace|mkdir|makedirs|rmdir)"
        r" os\.(system|popen|kill|fork) os\.path\.(exists|isfile|isdir|getsize|getmtime)"
        r" (shutil|tempfile|smtplib|ftplib|imaplib|aiofiles|aiosmtplib)\.\w+"
        r" subprocess\.(run|call|check_call|check_output|getoutput|getstatusoutput|Popen)"
        r" socket\.(socket|create_connection|create_server|getaddrinfo|gethostbyname)"
        r" asyncio\.(open|start)_\w+ asyncio\.create_subprocess_\w+"
        r" urllib\.request\.(urlopen|urlretrieve) http\.client\.HTTPS?Connection"
        r" (requests|httpx|aiohttp|urllib3)\.(get|post|put|patch|delete|head|request|stream)"
        r" requests\.Session httpx\.(Async)?Client aiohttp\.ClientSession urllib3\.PoolManager"
        r" (sqlite3|aiosqlite|psycopg2?|asyncpg|pymysql)\.(connect|create_pool)"
        r" boto3\.(client|resource) redis(\.asyncio)?\.(Redis|from_url) pymongo\.MongoClient"
        r" (openai|anthropic)\.(Async)?(OpenAI|Anthropic)"
        r" stripe\.\w+\.(create|retrieve|list|modify|delete|cancel|capture)(_async)?"
        r" pandas\.read_\w+ django\.core\.mail\.send_\w+",
        Rule.IO,
        f"does I/O, which would be repeated on every replay; {_TO_A_STEP}",
    ),
    _Forbidden(
        r"asyncio\.to_thread threading\.(Thread|Timer) multiprocessing\.(Process|Pool)"
        r" concurrent\.futures\.(Thread|Process)PoolExecutor anyio\.to_(thread|process)\.run_sync"
        r" asgiref\.sync\.sync_to_async",
        Rule.THREAD,
        "runs code outside the workflow's loop; call the function with ctx.step(...) instead",
    ),
    _Forbidden(
        r"os\.(getenv|getpid|getcwd) socket\.gethostname platform\.node",
        Rule.ENVIRONMENT,
        f"may differ in the process that replays the run; {_TO_A_STEP}",
    ),
)
_PATTERNS = [(re.compile(one.pattern.replace(" ", "|")), one) for one in _FORBIDDEN]
_CLOCK_WITHOUT_ARGUMENT = {
    **dict.fromkeys(("time.gmtime", "time.localtime", "time.ctime", "time.asctime"), 0),
    "time.strftime": 1,
}
"""These read the clock unless they are given a time, as the argument with this index."""
_GENERATORS = ("random.Random", "numpy.random.default_rng", "numpy.random.RandomState")
_FILE_METHODS = frozenset({"read_text", "read_bytes", "write_text", "write_bytes", "iterdir"})
_REQUEST_METHODS = re.compile(
    r"a?(get|post|put|patch|delete|request|send|stream|execute\w*|fetch\w*|create|commit|set)"
    r"|(get|put|delete)_(object|item)|send_message"
)
_QUERY_METHODS = re.compile(r"a?(get|create|update|delete|count|exists|first|get_or_create)")


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield the calls that belong in a step or have a counterpart on `ctx`."""
    for call in function.calls:
        found = (
            _check_name(function, call)
            or _check_method(function, call)
            or _check_defaults(function, call)
        )
        if found and (found[1] != _CLOCK_ADVICE or not is_only_logged(function, call)):
            yield Violation(call, found[0], f"{ast.unparse(call.func)}() {found[1]}")
    for node in function.nodes:
        if (
            isinstance(node, ast.Name | ast.Attribute)
            and function.dotted_name(node) == "os.environ"
        ):
            text = f"os.environ may differ in the process that replays the run; {_TO_A_STEP}"
            yield Violation(node, Rule.ENVIRONMENT, text)


def _forbidden(name: str) -> _Forbidden | None:
    return next((one for pattern, one in _PATTERNS if pattern.fullmatch(name)), None)


def _check_name(function: WorkflowFunction, call: ast.Call) -> tuple[Rule, str] | None:
    """Check the call of an imported or built-in function."""
    name = function.dotted_name(call.func)
    if found := _forbidden(name):
        return found.rule, found.advice
    if len(call.args) <= _CLOCK_WITHOUT_ARGUMENT.get(name, -1):
        return Rule.CLOCK, _CLOCK_ADVICE
    if name in _GENERATORS and not call.args and not call.keywords:
        return Rule.RANDOMNESS, f"without a seed {_RANDOM_ADVICE}"
    if name == "builtins.hash" and any(_is_text(function, one) for one in call.args):
        return Rule.RANDOMNESS, "of a string differs between processes; use zlib.crc32 or hashlib"
    return None


def _is_text(function: WorkflowFunction, node: ast.expr) -> bool:
    return any(
        isinstance(one, ast.JoinedStr)
        or (isinstance(one, ast.Constant) and isinstance(one.value, str | bytes))
        or last_name(one.func if isinstance(one, ast.Call) else one) in ("str", "bytes")
        for part in (node.elts if isinstance(node, ast.Tuple) else [node])
        for _, one in origins(function, function.module, part)
    )


def _check_defaults(function: WorkflowFunction, call: ast.Call) -> tuple[Rule, str] | None:
    """Check the default factories of the fields that the call of a class leaves out."""
    project, given = function.project, {one.arg for one in call.keywords}
    if None in given or any(isinstance(one, ast.Starred) for one in call.args):
        return None
    fields = {
        ast.unparse(one.target): (home, one.value)
        for home, owner in reversed(
            project.lineage(project.definitions(function.module, call.func))
        )
        for one in owner.body
        if isinstance(one, ast.AnnAssign) and last_name(one.annotation) != "ClassVar"
    }
    for name, (home, default) in list(fields.items())[len(call.args) :]:
        options = (
            {o.arg: o.value for o in default.keywords} if isinstance(default, ast.Call) else {}
        )
        factory = options.get("default_factory") or options.get("factory")
        if factory is None or given & {name, getattr(options.get("alias"), "value", name)}:
            continue
        for called in (factory, *(n.func for n in ast.walk(factory) if isinstance(n, ast.Call))):
            if found := _forbidden(project.dotted_name(home, called)):
                return found.rule, f"leaves out {name}, whose default factory {found.advice}"
    return None


def _check_method(function: WorkflowFunction, call: ast.Call) -> tuple[Rule, str] | None:
    """Check the call of a method, by its name and by what its object was made from."""
    if not isinstance(call.func, ast.Attribute):
        return None
    method, owner = call.func.attr, call.func.value
    if method == "run_in_executor":
        found = _forbidden("asyncio.to_thread")
    elif (
        method in _FILE_METHODS
        or (_QUERY_METHODS.fullmatch(method) and _is_django_query(owner))
        or (_REQUEST_METHODS.fullmatch(method) and _is_shared_client(function, owner))
    ):
        found = _forbidden("builtins.open")
    else:
        found = None
    return found and (found.rule, found.advice)


def _is_django_query(node: ast.expr) -> bool:
    """Return whether an expression starts with `Model.objects`."""
    match node:
        case ast.Attribute(value=ast.Name(id=name), attr="objects"):
            return name[0].isupper()
        case ast.Call(func=ast.Attribute(value=inner)):
            return _is_django_query(inner)
        case _:
            return False


def _is_shared_client(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether an expression starts with an I/O client that another function has made."""
    project = function.project
    for home, value in project.declared(function.module, node):
        if isinstance(value, ast.Call) and value not in function.calls:
            found = _forbidden(project.dotted_name(home, value.func))
            if found and found.rule is Rule.IO:
                return True
    return isinstance(node, ast.Attribute) and _is_shared_client(function, node.value)
