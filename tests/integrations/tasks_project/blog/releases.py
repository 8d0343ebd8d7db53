"""The tasks of four builds. Each adds a task, a parameter, or a task that a task enqueues."""

import os
import time

import fusee
from blog.tasks import task

RELEASE = int(os.environ.get("BLOG_RELEASE", "1"))


def work():
    with open("calls", "a") as file:
        file.write(f"{fusee.current_step().key.partition('/')[0]} {os.getppid()} {os.getpid()}\n")
    time.sleep(0.02)


if RELEASE == 1:

    @task
    def ship(number):
        work()

else:

    @task
    def ship(number, is_express=False):
        work()


if RELEASE >= 3:

    @task
    def receipt(number):
        work()

    @task
    def bill(number):
        work()
        return receipt.enqueue(number).id


if RELEASE >= 4:

    @task
    async def audit(number):
        work()


def order(number):
    """Enqueue one of the tasks that this build knows."""
    kind = number % RELEASE
    if kind < 2:
        return {"id": ship.enqueue(number, **({"is_express": True} if kind else {})).id}
    return {"id": (bill if kind == 2 else audit).enqueue(number).id}
