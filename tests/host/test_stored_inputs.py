"""An input that an earlier build has accepted never fails work for good (J-27)."""

import pytest

from cluster.local.ports import free_ports
from fusee.io.host.environment import Environment
from fusee.replay.deploy_files import DeployFiles
from tests.host.conftest import held
from tests.host.driver import HANG_S, Failure, Program, Stopped
from tests.host.test_groups import command
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
HOLD = "diagnostic:unreadable-input"
MISMATCH = {"type": "PayloadMismatch", "message": "CANARY does not fit"}
SLOW_RETRY = {"attempts": None, "initial": "1h"}
TYPED, UNTYPED, OLD_SDK = ["input_checks", "plain_values"], ["input_checks"], []


class Build(Program):
    """A program whose workflow `job` and whose step `pay` take only inputs of one type."""

    def __init__(self, kind, features=UNTYPED, **fields):
        self.kind, self.is_typed, self.verdict = kind, "plain_values" in features, {}

        async def job(ctx, value):
            if not isinstance(value, kind):
                raise Failure(MISMATCH)
            return value

        async def payout(ctx, call):
            value = call.pop("value") if "value" in call else kind()
            is_refused = not isinstance(value, kind)
            try:
                return await ctx.step("pay", self.pay, value, unchecked=is_refused, **call)
            except Failure as failure:
                return failure.error["type"]

        async def parent(ctx, call):
            options = {"close_policy": "abandon", "queue": "line", **call.pop("options", {})}
            child = ctx.op("child", workflow="job", workflow_id="a", options=options, **call)
            await ctx.op("child_started", child=child.id)

        settings = {"build": kind.__name__, **fields.pop("settings", {})}
        fields |= {
            "features": features,
            "checked": [0],
            "queues": [{"name": "line", "concurrency": 1}],
        }
        super().__init__([job, payout, parent], settings=settings, **fields)

    def pay(self, value, attempt):
        if not isinstance(value, self.kind):
            raise Failure(MISMATCH, non_retryable=True, undecodable=True)
        return self.paid(attempt)

    def paid(self, attempt):
        return "paid"

    def _take(self, kind, message):
        event = message.get("event", {})
        value = event.get("input", event.get("value"))
        self.verdict = {}
        if event.get("type") == "check":
            answer = {"value": value} if isinstance(value, self.kind) else {"error": MISMATCH}
            self.send("commands", run=message["run"], commands=[{"type": "answer", **answer}])
            return
        if event.get("workflow") == "job" and not isinstance(value, self.kind):
            self.verdict = {"hold": "a bad input"} if self.is_typed else {"effect": "refusal"}
        super()._take(kind, message)

    def send(self, kind, **fields):
        super().send(kind, **fields, **(self.verdict if kind == "commands" else {}))

    def begin(self, workflow, run_id, *value, **options):
        self.start(self.workflows[workflow], run_id, *value, **options)

    def hold_of(self, run_id):
        held(self, run_id)
        return self.call("GET", f"/runs/{run_id}")["held"]


class BankIsDown(Build):
    def paid(self, attempt):
        raise Failure({"message": "the bank is down"})


class BankHangs(Build):
    def paid(self, attempt):
        assert attempt.stop.wait(HANG_S)
        raise Stopped


@pytest.fixture
def deploy(tmp_path):
    programs = []

    def start(kind, features=UNTYPED, program=Build, **settings):
        for earlier in programs:
            earlier.kill()
        programs.append(program(kind, features, dir=str(tmp_path / "data"), settings=settings))
        return programs[-1]

    yield start
    for program in programs:
        program.kill()


def is_refused(program):
    return program.first["type"] == "fatal" and "failed its deploy check" in str(program.first)


def leave_retry(program, **retry):
    program.begin("payout", "a", {"retry": SLOW_RETRY | retry})
    wait_until(lambda: "the bank is down" in str(program.call("GET", "/runs/a")))
    assert program.close() == 0


def leave_running_step(program):
    program.begin("payout", "a", {})
    wait_until(lambda: program.attempts)


def leave_child(program, **call):
    program.call("POST", "/queues/line/pause")
    program.begin("parent", "parent", call)
    program.result("parent")


@pytest.mark.parametrize("features", [TYPED, UNTYPED], ids=["typed", "untyped"])
def test_a_running_step_is_held_and_a_rollback_saves_it(deploy, features):
    leave_running_step(deploy(str, features, BankHangs))

    checked = deploy(int, features, deploy_check=True)
    assert (is_refused(checked), checked.attempts) == (True, {})
    assert deploy(int, features, strict=True).hold_of("a") == HOLD
    assert deploy(str, features).result("a") == "paid"


def test_an_input_that_an_accepted_build_cannot_read_fails_no_later_one(deploy, tmp_path):
    leave_retry(deploy(str, program=BankIsDown))
    assert is_refused(deploy(int, deploy_check=True))
    DeployFiles(tmp_path / "data", Environment()).accept("int")
    assert deploy(int, deploy_check=True).close() == 0

    assert deploy(int, build="later", deploy_check=True).close() == 0


def test_the_switch_lets_the_step_fail(deploy):
    leave_running_step(deploy(str, program=BankHangs))

    new = deploy(int, deploy_check=True, strict=True, diagnostics={"unreadable-input": "warn"})

    assert new.result("a") == "PayloadMismatch"


def test_the_check_reads_the_input_of_a_retry_in_a_paused_run_and_quotes_no_value(deploy, tmp_path):
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("ab" * 32)
    leave_retry(deploy(str, OLD_SDK, BankIsDown, encryption_key_file=str(key)))
    deploy(str, encryption_key_file=str(key)).call("POST", "/runs/a/pause")

    new = deploy(int, deploy_check=True, encryption_key_file=str(key))

    assert is_refused(new)
    assert "step 'pay' of run a/1 cannot decode its input" in new.first["error"]["message"]
    assert "CANARY" not in str(new.first)


def test_a_step_whose_input_was_never_accepted_fails_as_before(deploy):
    old = deploy(str, program=BankHangs)
    limits = [{"name": "bank", "size": 1}]
    old.begin("payout", "first", {"limits": limits})
    wait_until(lambda: old.attempts)
    old.begin("payout", "a", {"value": 1.5, "limits": limits})
    old.call("POST", "/runs/a/pause")
    old.call("POST", "/runs/first/terminate")

    new = deploy(int, deploy_check=True)
    new.call("POST", "/runs/a/resume")
    new.begin("payout", "live", {"value": 1.5})

    assert [new.result("a"), new.result("live")] == ["PayloadMismatch"] * 2


@pytest.mark.parametrize("features", [UNTYPED, OLD_SDK], ids=["new SDK", "old SDK"])
def test_a_start_that_was_validated_is_held_and_a_rollback_saves_it(deploy, features):
    old = deploy(str, features)
    old.call("POST", "/queues/line/pause")
    old.begin("job", "a", "ann", queue="line")

    assert is_refused(deploy(int, features, deploy_check=True))
    new = deploy(int, features)
    new.call("POST", "/queues/line/resume")
    assert new.hold_of("a") == HOLD
    assert deploy(str, features).result("a") == "ann"


@pytest.mark.parametrize("features", [TYPED, UNTYPED], ids=["typed", "untyped"])
def test_the_check_reads_the_inputs_of_children(deploy, features):
    leave_child(deploy(str, features), input="ann", version="1")

    assert "run a/1 cannot decode its input" in str(deploy(int, features, deploy_check=True).first)


@pytest.mark.parametrize("options", [{}, {"debounce": "1ms"}], ids=["child", "debounced"])
def test_a_child_whose_input_was_never_accepted_fails_as_before(deploy, options):
    leave_child(deploy(str), input=1.5, version="1", unchecked=True, options=options)

    new = deploy(int, deploy_check=True)
    new.call("POST", "/queues/line/resume")
    assert new.end("a")["status"] == "failed"

    newer = deploy(bool, deploy_check=True)
    newer.call("POST", "/runs/a/retry")
    assert newer.end("a")["status"] == "failed"


def test_a_schedule_is_checked_and_its_runs_are_held(deploy):
    schedule = {"workflow": "job", "input": {"input": "ann"}, "when": [{"cron": "0 0 1 6 *"}]}
    deploy(str).call("PUT", "/schedules/yearly", schedule)

    assert "the schedule can start no run" in str(deploy(int, deploy_check=True).first)
    new = deploy(int)
    new.call("POST", "/schedules/yearly/trigger")
    (run,) = wait_until(lambda: new.call("GET", "/runs?query=workflow='job'")["runs"])
    assert new.hold_of(run["id"]) == HOLD


@pytest.mark.slow
def test_a_rolling_deploy_of_workers_holds_a_retry_until_its_rollback(url, request):
    def worker(kind, program=Build):
        started = program(kind, TYPED, dir=url, settings={"wait": "ready", "deploy_check": False})
        request.addfinalizer(started.kill)
        return started

    leave_retry(worker(str, BankIsDown), initial="0.1s", factor=1)

    new = worker(int)
    assert new.hold_of("a") == HOLD
    new.close()
    assert worker(str).result("a") == "paid"


@pytest.mark.slow
def test_a_failover_to_a_new_build_holds_a_retry_until_the_failover_back(tmp_path, request):
    replicas = {me: f"127.0.0.1:{port}" for me, port in zip("abc", free_ports(3), strict=True)}
    seeds, is_up = "--seed=" + ",".join(replicas.values()), False

    class Old(BankIsDown):
        def paid(self, attempt):
            return "paid" if is_up else super().paid(attempt)

    def replica(me, program, kind):
        cluster = {"me": me, "replicas": replicas, "silence_timeout": "10s"}
        started = program(kind, TYPED, dir=str(tmp_path / me), settings={"cluster": cluster})
        request.addfinalizer(started.kill)
        return started

    old, _, _ = replica("a", Old, str), replica("b", Old, str), replica("c", Build, int)
    command("cluster", "init", seeds)
    # Replica c must finish its deploy check before there is a run that would fail it.
    wait_until(lambda: [command("cluster", "check", seeds)], every_s=0.1, retry_on=AssertionError)
    old.begin("payout", "a", {"retry": SLOW_RETRY | {"initial": "0.1s", "factor": 1}})
    wait_until(lambda: "the bank is down" in str(old.call("GET", "/runs/a")))

    command("cluster", "failover", "--to", "c", "--yes", seeds)
    assert old.hold_of("a") == HOLD
    is_up = True
    command("cluster", "failover", "--to", "a", "--yes", seeds)
    assert old.result("a") == "paid"


class TestStepWorkers:
    @pytest.fixture
    def engine(self):
        api = f"127.0.0.1:{free_ports(1)[0]}"
        program = Build(str, TYPED, dir=":memory:", settings={"api": api})
        program.work = {"urls": [f"http://{api}"], "steps": [{"pool": "bank", "name": "pay"}]}
        yield program
        program.kill()

    @pytest.fixture
    def work(self, engine, open_host):
        def start(kind, outcome):
            def pay(value, attempt):
                if not isinstance(value, kind):
                    raise Failure(MISMATCH, non_retryable=True, undecodable=True)
                return outcome(engine, attempt)

            return open_host(None, steps=[pay], work=engine.work)

        return start

    @pytest.mark.parametrize("old", [BankIsDown, BankHangs])
    def test_a_new_step_worker_does_not_fail_an_accepted_step(self, engine, work, old):
        first = work(str, old.paid)
        retry = {"attempts": None, "initial": "0.1s", "factor": 1}
        engine.begin("payout", "a", {"pool": "bank", "retry": retry})
        wait_until(lambda: first.attempts)
        first.close(drain=0.1)

        second = work(int, Build.paid)
        wait_until(lambda: "has handed it back" in str(engine.call("GET", "/runs/a")))
        second.close()

        work(str, Build.paid)
        assert engine.result("a") == "paid"

    def test_a_first_call_waits_for_a_step_worker_that_reads_it(self, engine, work):
        wrong = work(int, Build.paid)
        engine.begin("payout", "a", {"pool": "bank"})
        wait_until(lambda: "has handed it back" in str(engine.call("GET", "/runs/a")))

        work(str, Build.paid)

        assert (engine.result("a"), len(wrong.attempts)) == ("paid", 1)
