"""`fusee fleet`: list the fleets of a server, move a workflow between them, or retire one."""

import click

from fusee.api.requests import ChangeFleetRequest, ListFleetsRequest, Request
from fusee.cli.cluster.fleet_output import print_fleets
from fusee.cli.options import output_option, reason_option
from fusee.cli.output import JSON, TSV, print_json, print_note, visible
from fusee.cli.target.caller import Target, target_options


@click.group()
def fleet() -> None:
    """List and retire the fleets of a server, and move workflows between them."""


@fleet.command("list")
@target_options
@output_option
def list_(target: Target, output: str) -> None:
    """List the fleets with their workers, backlogs and workflows."""
    fleets = _call(target, ListFleetsRequest())
    if output == JSON:
        print_json({"fleets": fleets})
    elif fleets or output == TSV:
        print_fleets(fleets, is_wide=True, is_tsv=output == TSV)
    else:
        print_note("no worker has named a fleet")


@fleet.command("move")
@click.argument("workflow")
@click.option("--to", "name", required=True, metavar="FLEET", help="A fleet that has the workflow.")
@reason_option
@target_options
def move(workflow: str, name: str, target: Target) -> None:
    """Have another fleet run WORKFLOW, with its open runs."""
    has_moved = _call(target, ChangeFleetRequest(name, workflow))
    print_note(visible(f"fleet {name} {'now' if has_moved else 'already'} runs {workflow}"))


@fleet.command("retire")
@click.argument("name", metavar="FLEET")
@reason_option
@target_options
def retire(name: str, target: Target) -> None:
    """Forget FLEET, whose workers have stopped. Other fleets get its workflows."""
    _call(target, ChangeFleetRequest(name))
    print_note(visible(f"fleet {name} is retired"))


def _call[T](target: Target, request: Request[T]) -> T:
    no_engine = f"no process has {target.directory} open: start `fusee server` on it"
    advice = "check with `fusee fleet list`" if request.changes else ""
    return target.call(request, no_engine=no_engine, advice=advice)
