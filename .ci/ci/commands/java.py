"""The checks of the Java SDK, its starter and its examples.

Error Prone runs in the compiler, so a check first removes the classes that another build has left.
"""

from ci.commands.shell import SERIAL_PYTEST, WITH_HOST, in_order, make

STARTER = "java/spring-boot-starter"
_MAVEN = "mvn --batch-mode --file java -Dorg.slf4j.simpleLogger.defaultLogLevel=warn"


def _examples(projects: str, options: str) -> str:
    return f".ci/maven-examples --projects {projects} --also-make {options}"


QUICK = in_order(
    WITH_HOST,
    "rm -rf java/target/classes java/target/test-classes examples/manual/java/target",
    f"{_MAVEN} -Plint spotless:check test",
    _examples(":manual", "-P check-examples verify"),
)
SPRING = in_order(
    WITH_HOST,
    f"rm -rf {STARTER}/target/classes {STARTER}/target/test-classes",
    _examples(f"../{STARTER}", "-P check-starter verify"),
    f"rm -rf {STARTER}/target/test-classes",
    _examples(
        f"../{STARTER}",
        "-P check-starter,boot-3 -Dmaven.main.skip -Dsurefire.reportNameSuffix=boot-3 test",
    ),
)
SLOW = in_order(
    WITH_HOST,
    make("docs-java"),
    f"{_MAVEN} test -DexcludedGroups=none",
    f"{_MAVEN} surefire:test -Djackson.version=3.1.9 -Djackson2.version=2.21.4"
    " -Dtest='Codec*,Tasks*,Mistakes*,Values*,Exceptions*,Client*'",
    f"{SERIAL_PYTEST} tests/bench/java_checks.py",
)
MANUAL = in_order(WITH_HOST, f"{_MAVEN} test -Dtest=ManualTest")
EXAMPLES = in_order(
    WITH_HOST,
    "rm -rf examples/java_shop/target examples/five_languages/java/target",
    _examples(":shop,:worker", "-P check-examples verify"),
)
