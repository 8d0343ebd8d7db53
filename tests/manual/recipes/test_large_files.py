"""The recipe for large files deletes them, and leaves only those that its page names."""

import pytest
from obstore.store import from_url

from tests.archive.conftest import KEY, SECRET
from tests.archive.conftest import s3_endpoint as s3_endpoint  # noqa: PLC0414 - a fixture

pytestmark = [pytest.mark.manual, pytest.mark.real, pytest.mark.slow]

ID = "../a//b %2F?#*\\é🙂/" + "x" * 400
in_both_stores = pytest.mark.parametrize("shop", ["folder", "s3"], indirect=True)


@pytest.fixture
def shop(request, deploy, tmp_path):
    if getattr(request, "param", "folder") == "s3":
        endpoint = request.getfixturevalue("s3_endpoint")
        url = f"s3://backups/{tmp_path.name}"
        settings = {
            "AWS_ENDPOINT": endpoint,
            "AWS_METADATA_ENDPOINT": endpoint,  # obstore has no switch for this look-up.
            "AWS_ALLOW_HTTP": "true",
            "AWS_ACCESS_KEY_ID": KEY,
            "AWS_SECRET_ACCESS_KEY": SECRET,
        }
    else:
        (tmp_path / "bucket").mkdir()
        url, settings = (tmp_path / "bucket").as_uri(), {}
    shop = deploy("report", FILES_URL=url, **settings)
    config = {name.lower(): value for name, value in settings.items() if "HTTP" not in name}
    options = {"client_options": {"allow_http": True}, **config} if config else {}
    shop.files = lambda: [one["size"] for one in from_url(url, **options).list().collect()]
    shop.restart()
    return shop


def start_and_stop_at(shop, step):
    shop.turn_on(f"delay-{step}")
    shop.start_run("report", ID)
    shop.until(lambda: shop.calls(step))


@in_both_stores
def test_a_repeated_upload_leaves_one_file_and_a_repeated_deletion_none(shop):
    start_and_stop_at(shop, "export_sales")
    for fault in "kill-after-export_sales", "delay-count_rows", "kill-after-delete_files":
        shop.turn_on(fault)

    shop.turn_off("delay-export_sales")
    shop.restart_after_its_kill()
    shop.until(lambda: shop.calls("count_rows"))
    stored = shop.files()
    shop.turn_off("delay-count_rows")
    shop.restart_after_its_kill()

    assert shop.end_of(ID)["result"] == 1_000_000
    assert (len(shop.calls("export_sales")), stored, shop.files()) == (2, [8_000_000], [])


@pytest.mark.parametrize("step", ["export_sales", "count_rows"])
def test_a_failed_run_leaves_no_file(shop, step):
    shop.turn_on(f"fail-{step}")

    shop.start_run("report", ID)

    assert (shop.end_of(ID)["status"], shop.files()) == ("failed", [])


@pytest.mark.parametrize("step", ["export_sales", "count_rows"])
def test_a_cancelled_run_leaves_no_file_across_a_kill(shop, step):
    start_and_stop_at(shop, step)

    shop.post(ID, "cancel")
    shop.restart()
    shop.turn_off(f"delay-{step}")

    assert (shop.end_of(ID)["status"], shop.files()) == ("cancelled", [])


def test_a_cancellation_does_not_stop_the_deletion(shop):
    shop.turn_on("fail-delete_files")
    shop.start_run("report", ID)
    shop.until(lambda: shop.calls("delete_files"))

    shop.post(ID, "cancel")
    shop.turn_off("fail-delete_files")

    assert (shop.end_of(ID)["status"], shop.files()) == ("cancelled", [])


@in_both_stores
def test_the_file_of_a_terminated_run_stays_until_a_later_run_of_its_id_ends(shop):
    start_and_stop_at(shop, "count_rows")

    shop.post(ID, "terminate")
    shop.turn_off("delay-count_rows")
    shop.start_run("report", f"{ID}/1")
    shop.end_of(f"{ID}/1")
    left = shop.files()
    shop.start_run("report", ID, "allow_failed_only")

    assert (left, shop.end_of(ID)["status"], shop.files()) == ([8_000_000], "completed", [])


@pytest.mark.parametrize(("position", "files"), [(1, 2), (2, 1)])
def test_a_reset_run_deletes_the_files_of_both_runs(shop, position, files):
    start_and_stop_at(shop, "count_rows")

    shop.post(ID, "reset", {"to": position, "repeat_effects": True})
    shop.until(lambda: len(shop.calls("count_rows")) == 2)
    stored = shop.files()
    shop.turn_off("delay-count_rows")

    assert (len(stored), shop.end_of(ID)["result"], shop.files()) == (files, 1_000_000, [])
