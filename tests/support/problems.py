"""Require that every surface reports the same problems of an engine."""

from __future__ import annotations

import asyncio
import html
import json
import re

from click.testing import CliRunner

from fusee.cli.main import cli
from tests.admin.scrapes import Scrape
from tests.support.waiting import until
from tests.support.web import Client


class Surfaces:
    """`cluster status`, `cluster check`, the web UI and the metrics of an engine on this loop."""

    def __init__(self, engine, health_port, *target):
        self._target = [str(one) for one in target]
        self._health = Client(health_port, "/")
        url = engine.frontend.serve_ui(("127.0.0.1", 0))
        self._ui = Client(int(url.rpartition(":")[2]), "/")

    def _command(self, *arguments, **variables):
        return CliRunner().invoke(cli, ["cluster", *arguments, *self._target], env=variables)

    def _codes(self):
        status = json.loads(self._command("status", "-o", "json").stdout)
        metrics = Scrape(self._health.get("metrics").data.decode())
        return [one["code"] for one in status["reasons"]], metrics.words("fusee_problem", "code")

    async def agree_on(self, *codes):
        """Wait for these problems, check each surface, and return the text of `cluster status`."""
        await until(
            lambda: asyncio.to_thread(self._codes),
            lambda found: found == (list(codes), set(codes)),
            every_s=0.02,
        )
        return await asyncio.to_thread(self._check, codes)

    def _check(self, codes):
        state, exit_code = ("degraded", 3) if codes else ("healthy", 0)
        status, check = self._command("status"), self._command("check")
        if {"no_workers", "disk_hung"}.intersection(codes) or "64 shards have no" in status.stdout:
            state, exit_code = "unavailable", 4
        document = json.loads(self._command("check", "-o", "json").stdout)
        page, overview = (
            html.unescape(self._ui.get(name).data.decode()) for name in ("cluster", "overview")
        )

        assert (status.exit_code, check.exit_code) == (exit_code, exit_code), status.output
        assert (document["state"], check.stdout.split()[0]) == (state, state)
        assert [one["code"] for one in document["reasons"]] == list(codes)
        assert state.title() in page
        assert re.findall(r'data-code="(\w*)"', overview) == list(codes)
        for reason in document["reasons"]:
            last_line = reason["remedy"].splitlines()[-1]
            assert all(last_line in text for text in (status.stdout, check.stdout))
            # The page has no command line whose options it could repeat.
            shown = re.sub(r"fusee\+unix://\S+", "SERVER_URL", last_line)
            shown = re.split(" --dir | --seed ", shown)[0]
            assert shown in page
            assert shown in overview
        return status.stdout
