"""The commands of the ledger."""

import threading
from contextlib import suppress

import click
from sqlalchemy import select
from sqlalchemy.orm import Session

from examples.ledger import app
from fusee import Engine
from fusee.integrations.sqlalchemy import metadata


@click.group()
def main() -> None:
    """A ledger in which Ada and Bob begin with 1,000 cents each."""
    click.get_current_context().call_on_close(app.sql.dispose)
    metadata.create_all(app.sql)  # A real application adds it to its Alembic migrations.
    app.Base.metadata.create_all(app.sql)
    with Session(app.sql) as session, session.begin():
        if session.get(app.Account, "ada") is None:
            session.add_all(app.Account(name=name, cents=1000) for name in ("ada", "bob"))


@main.command()
@click.argument("source")
@click.argument("target")
@click.argument("cents", type=click.IntRange(1, 10**9))
def order(source: str, target: str, cents: int) -> None:
    """Order a transfer."""
    try:
        click.echo(f"transfer {app.order(source, target, cents)} is ordered")
    except LookupError as error:
        raise click.ClickException(str(error)) from None


@main.command()
def work() -> None:
    """Run the engine and the relay until Ctrl-C."""
    with (
        Engine.open("ledger-data", workflows=[app.settle]) as engine,
        app.db.relay(engine),
        suppress(KeyboardInterrupt),
    ):
        threading.Event().wait()


@main.command()
def show() -> None:
    """Print the transfers and the accounts."""
    with Session(app.sql) as session:
        for one in session.scalars(select(app.Transfer).order_by(app.Transfer.id)):
            click.echo(f"transfer {one.id}: {one.cents} from {one.source} is {one.state}")
        for account in session.scalars(select(app.Account).order_by(app.Account.name)):
            click.echo(f"{account.name} has {account.cents}")


main()
