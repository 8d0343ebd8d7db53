"""A new Wagtail site runs its tasks on Fusee with only its settings changed: `.ci/run djangos`.

Wagtail uses the backport of `django.tasks`, also on Django 6.
"""

from contextlib import closing

from tests.integrations.apps import django_database
from tests.integrations.django_site import BACKEND, Processes
from tests.integrations.test_django_tasks import column
from tests.support.waiting import wait_until

SETTINGS = """
from news.settings.dev import *

INSTALLED_APPS += ["django.contrib.postgres", "fusee.integrations.django"]
DATABASES = {{"default": {database!r}}}
TASKS = {{"default": {{"BACKEND": {backend!r}}}}}
"""
EDIT = """
from django.core.files.base import ContentFile
from home.models import HomePage
from wagtail.documents.models import Document

page = HomePage.objects.get().add_child(instance=HomePage(title="Aardvarks of the world"))
page.save_revision().publish()
Document.objects.create(title="Old", file=ContentFile(b"text", name="old.txt"))
"""
DELETE = "from wagtail.documents.models import Document; Document.objects.get().delete()"
SEARCH = """
from django.test import Client
print(Client().get("/search/?query=aardvarks", headers={"host": "localhost"}).text)
"""


def test_wagtail_indexes_pages_and_deletes_files(tmp_path, url):
    with closing(Processes(tmp_path, "on_fusee")) as site:

        def shell(code):
            return site.run("django", "shell", "--no-imports", "-c", code).stdout

        def indexed():
            return column(url, "SELECT CAST(title AS TEXT) FROM wagtailsearch_indexentry")

        site.run("wagtail.bin.wagtail", "start", "news", ".")
        settings = SETTINGS.format(database=django_database(url), backend=BACKEND)
        (tmp_path / "on_fusee.py").write_text(settings)
        site.run("django", "migrate")

        shell(EDIT)
        assert column(url, "SELECT id FROM fusee_outbox")
        assert "aardvark" not in str(indexed())

        command = site.command()
        wait_until(lambda: "aardvark" in str(indexed()), every_s=0.1, process=command)
        assert "Aardvarks of the world" in shell(SEARCH)
        wait_until(lambda: not column(url, "SELECT id FROM fusee_outbox"), every_s=0.1)
        wait_until(lambda: count(site, "running") == 0, every_s=0.1, process=command)
        assert count(site, "failed") == 0

        site.kill(command)
        shell(DELETE)
        file = tmp_path / "media/documents/old.txt"
        assert file.exists()
        wait_until(lambda: not file.exists(), every_s=0.1, process=site.command())


def count(site, status):
    return int(site.run("fusee.cli", "runs", "count", "--query", f"status = '{status}'").stdout)
