"""The tables, the steps and the workflow."""

import os

from sqlalchemy import CheckConstraint, create_engine, update
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column

import fusee
from fusee.integrations.sqlalchemy import Database

sql = create_engine(os.environ.get("LEDGER_DATABASE", "sqlite:///ledger.sqlite3"))
db = Database(sql)


class Base(DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "accounts"
    __table_args__ = (CheckConstraint("cents >= 0"),)

    name: Mapped[str] = mapped_column(primary_key=True)
    cents: Mapped[int]


class Transfer(Base):
    __tablename__ = "transfers"

    id: Mapped[int] = mapped_column(primary_key=True)
    source: Mapped[str]
    target: Mapped[str]
    cents: Mapped[int]
    state: Mapped[str] = mapped_column(default="ordered")


def add(session: Session, name: str, cents: int) -> None:
    session.execute(update(Account).where(Account.name == name).values(cents=Account.cents + cents))


@db.step
def debit(session: Session, transfer_id: int) -> bool:
    """Return whether the account had the money. The step needs no check against a second call."""
    transfer = session.get_one(Transfer, transfer_id)
    try:
        with session.begin_nested():
            add(session, transfer.source, -transfer.cents)
    except IntegrityError:
        transfer.state = "declined"
        return False
    transfer.state = "debited"
    return True


@db.step
def credit(session: Session, transfer_id: int) -> None:
    transfer = session.get_one(Transfer, transfer_id)
    add(session, transfer.target, transfer.cents)
    transfer.state = "done"


@fusee.workflow
async def settle(ctx: fusee.Context, transfer_id: int) -> None:
    if await ctx.step(debit, transfer_id):
        await ctx.sleep("2s")  # Time to kill the process.
        await ctx.step(credit, transfer_id)


def order(source: str, target: str, cents: int) -> int:
    """Order a transfer, as a web request would. It needs no engine."""
    with Session(sql) as session, session.begin():
        transfer = Transfer(source=source, target=target, cents=cents)
        session.add(transfer)
        session.flush()
        db.start(session, settle, f"transfer-{transfer.id}", transfer.id)
        for name in (source, target):
            if session.get(Account, name) is None:  # This rolls the start back too.
                raise LookupError(f"there is no account {name!r}")
        return transfer.id
