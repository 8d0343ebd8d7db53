from examples.manual.python.cancellation import rental
from examples.manual.python.messages import expense
from examples.manual.python.services import charge, refund
from examples.manual.python.workflows import Order, checkout

# begin testing/stub
from fusee.testing import Faults, Replayer, Simulator, across_seeds


def test_an_order_is_charged_and_shipped() -> None:
    sim = Simulator([checkout])
    payments = sim.stub(charge, lambda cents: "payment-1")

    async def scenario(sim: Simulator) -> None:
        assert await sim.engine.run(checkout, "order-1", Order("tea", 990)) == "shipped tea"

    sim.run(scenario)
    assert [call.args for call in payments.calls] == [(990,)]


# end testing/stub


# begin testing/time
def test_an_expense_expires() -> None:
    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(expense, "expense-1")
        await sim.advance("4d")
        assert await run.result() == "expired"

    Simulator([expense]).run(scenario)


# end testing/time


# begin testing/crash
def test_a_rental_is_refunded_after_a_crash() -> None:
    sim = Simulator([rental])
    refunds = sim.stub(refund, lambda payment: None)

    async def scenario(sim: Simulator) -> None:
        run = await sim.engine.start(rental, "rental-1", 990)
        await sim.advance("1d")
        await sim.crash()
        await run.cancel()
        await sim.advance("1m")

    sim.run(scenario)
    assert len(refunds.effects()) == 1


# end testing/crash


# begin testing/seeds
@across_seeds(10)
def test_an_order_is_charged_once(seed: int) -> None:
    sim = Simulator([checkout], seed=seed, faults=Faults(crash=0.2))
    payments = sim.stub(charge, lambda cents: "payment-1")

    async def scenario(sim: Simulator) -> None:
        await sim.engine.run(checkout, "order-1", Order("tea", 990))

    sim.run(scenario)
    assert len(payments.effects()) == 1


# end testing/seeds


def replay(journals: str) -> None:
    # begin testing/replay
    Replayer([checkout]).replay_dir(journals).raise_if_different()
    # end testing/replay
