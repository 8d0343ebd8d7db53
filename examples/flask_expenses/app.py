"""The HTTP API. Its views are ordinary synchronous functions that call `engine.sync`."""

from contextlib import suppress

import msgspec
from flask import Flask, request
from flask.typing import ResponseReturnValue

from fusee import AlreadyFinished, Engine, EngineError, RunNotFound, WorkflowFinished

from .workflows import Claim, decision, expense

app = Flask(__name__)

# This opens nothing yet, so `flask shell` and the reloader's parent process can import the module.
engine = Engine.open(workflows=[expense])


@app.before_request
def open_engine() -> None:
    """Open the engine unless it is open. During a reload, wait for the old worker to close it."""
    engine.sync.open(lock_timeout="20s")


@app.put("/claims/<claim_id>")
def submit(claim_id: str) -> ResponseReturnValue:
    """Start the workflow. A client may repeat this request: the first claim under an ID stands."""
    claim = msgspec.json.decode(request.get_data(), type=Claim)
    once = engine.sync.options(on_conflict="use_existing", reuse="reject")
    with suppress(AlreadyFinished):
        once.start(expense, claim_id, claim)
    return {"id": claim_id}, 202


@app.put("/claims/<claim_id>/decision")
def decide(claim_id: str) -> ResponseReturnValue:
    is_approved = msgspec.json.decode(request.get_data(), type=bool)
    engine.sync.get(expense, claim_id).signal(decision, is_approved, signal_id="decision")
    return "", 204


@app.get("/claims/<claim_id>")
def show(claim_id: str) -> ResponseReturnValue:
    run = engine.sync.get(expense, claim_id)
    status = run.describe().status
    return {"status": status, "outcome": run.result() if status == "completed" else None}


@app.errorhandler(ValueError)
@app.errorhandler(msgspec.DecodeError)
def bad_request(error: Exception) -> ResponseReturnValue:
    """The body is not what the view expects, or the ID is not a valid workflow ID."""
    return {"error": str(error)}, 400


@app.errorhandler(RunNotFound)
def not_found(error: RunNotFound) -> ResponseReturnValue:
    return {"error": "There is no such claim."}, 404


@app.errorhandler(WorkflowFinished)
def too_late(error: WorkflowFinished) -> ResponseReturnValue:
    return {"error": "The claim is closed."}, 409


@app.errorhandler(EngineError)
def unavailable(error: EngineError) -> ResponseReturnValue:
    app.logger.error("the engine is unavailable: %s", error)
    return {"error": "Try again later."}, 503, {"Retry-After": "1"}
