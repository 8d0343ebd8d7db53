"""Say in words where Fusee wins and where it loses, from the results of several benchmarks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from bench.engines.results import Results
from bench.engines.shapes import AHEAD, BEHIND
from bench.harness.rows import Row
from bench.harness.stats import p50
from bench.reporting.tables import NOT_MEASURED, WORKLOADS, duration, markdown

LANGUAGES = {"typescript": "TypeScript", "go": "Go", "java": "Java", "rust": "Rust"}
SDK_LOADS = {
    "chain": "a chain of empty steps",
    "throughput": "throughput with empty steps",
    "order_1kb": "throughput with an order of 1 KB",
    "order_10kb": "throughput with an order of 10 KB",
}
LEADS_NAMED = 3
COMPARISONS_PLOT = (
    "![Fusee's speed relative to Restate's, in each workload](images/comparisons.svg)"
)

SavedRows = Mapping[str, Sequence[Row]]
"""By the name of a file of results."""


class Comparison(NamedTuple):
    """Fusee's speed in one workload, relative to Restate's."""

    ratio: float
    where: str
    what: str
    detail: str = ""


def _over_restate(saved: SavedRows, load: str) -> dict[str, float]:
    """Return the ratio of each language that has a result for the load."""
    return {
        title: row.figures["ratio"]
        for language, title in LANGUAGES.items()
        for row in saved.get(language, ())
        if row.name == f"{load}_over_restate-{language}"
    }


def _joined(parts: Sequence[str]) -> str:
    return " and ".join(filter(None, [", ".join(parts[:-1]), parts[-1]]))


def _span(ratios: Sequence[float]) -> str:
    return " to ".join(dict.fromkeys(f"{ratio:.1f}" for ratio in (min(ratios), max(ratios))))


def conditions(results: Results) -> str:
    """Say how Fusee ran in the main comparison, and what limits its figures for three nodes."""
    count = results.machine["cpu"].partition(" x ")[0]
    cores = {"1": "one core", "2": "two cores"}.get(count, f"{count} cores")
    return f"Fusee has its default settings. The three nodes share {cores} and one disk."


def languages_line(saved: SavedRows) -> list[str]:
    """Return the cells of the README's line for the languages other than Python."""

    def cell(load: str) -> str:
        if not (ratios := _over_restate(saved, load)):
            return NOT_MEASURED
        some = f" ({_joined(list(ratios))})" if len(ratios) < len(LANGUAGES) else ""
        return f"{_span(list(ratios.values()))} times as fast{some}"

    title = f"**Fusee** in {_joined(list(LANGUAGES.values()))}, against Restate on one node"
    return [title, NOT_MEASURED, *map(cell, ("order_1kb", "chain", "throughput")), NOT_MEASURED]


def pool_beside_celery(rows: Sequence[Row]) -> str:
    """Return the README's sentences on tasks, or nothing if an engine has no result."""
    rates = {row.name: row.figures["per_s"] for row in rows if "per_s" in row.figures}
    pools = [name for name in rates if name.startswith("celery-")]
    if not pools or "fusee-served" not in rates:
        return ""
    celery = _joined(
        [f"{rates[name]:,.0f} with `{name.removeprefix('celery-')}`" for name in pools]
    )
    text = (
        f"As a task queue with four processes, a served pool runs "
        f"**{rates['fusee-served']:,.0f}** empty tasks a second, and Celery on Redis runs "
        f"{celery}."
    )
    if unpooled := rates.get("fusee-unpooled"):
        text += f" Without a pool, Fusee runs **{unpooled:,.0f}**."
    if django := rates.get("django-tasks"):
        text += f" Django's tasks, which pass through PostgreSQL, reach **{django:,.0f}**."
    return text


def commits(machines: Mapping[str, Mapping[str, Any]], subjects: Mapping[str, str]) -> str:
    """Say at which commit each subject was measured. Both mappings are by a file of results."""
    by_commit: dict[str, list[str]] = {}
    for name, subject in subjects.items():
        if name in machines:
            by_commit.setdefault(machines[name]["commit"], []).append(subject)
    parts = [
        f"`{commit}`" + (f" for {_joined(measured)}" if len(by_commit) > 1 else "")
        for commit, measured in by_commit.items()
    ]
    return f"These figures are from commit {'; from '.join(parts)}." if parts else ""


def comparisons(saved: SavedRows) -> Iterator[Comparison]:
    """Yield each saved comparison with Restate on the other workloads, and in the other SDKs."""
    for row in saved.get("rival_shapes", ()):
        if "elapsed" in row.figures:
            times = (duration(row.figures[f"{one}_elapsed_us"]) for one in ("fusee", "restate"))
            where, _, what = row.measure.partition(": ")
            yield Comparison(row.figures["elapsed"], where, what, " ({} against {})".format(*times))
    for load, what in SDK_LOADS.items():
        for language, ratio in _over_restate(saved, load).items():
            yield Comparison(ratio, language, what)


def _short_chains(results: Results) -> Iterator[str]:
    single = [
        (one.is_fusee, one.figures) for one in results.engines if one.figures and one.nodes == 1
    ]
    for workload, title in WORKLOADS.items():
        ours = [figures.workloads[workload] for is_fusee, figures in single if is_fusee]
        others = [figures.workloads[workload] for is_fusee, figures in single if not is_fusee]
        if ours and others:
            chain = min(one.chain_p50_us.median for one in others) / ours[0].chain_p50_us.median
            rate = ours[0].steps_per_s.median / max(one.steps_per_s.median for one in others)
            yield (
                f"- In Python {title}, a chain is {chain:.1f} times as fast as on the best other "
                f"engine, and the throughput is {rate:.1f} times as high."
            )


def by_setting(found: Sequence[Comparison]) -> dict[str, list[Comparison]]:
    """Group the comparisons by their language and mode, each group from the best to the worst."""
    places = dict.fromkeys(one.where for one in found)
    return {at: sorted((one for one in found if one.where == at), reverse=True) for at in places}


def _wins(found: Sequence[Comparison]) -> Iterator[str]:
    for where, alike in by_setting(found).items():
        if wins := [one.what for one in alike if one.ratio > AHEAD]:
            leads = "leads most" if len(wins) > LEADS_NAMED else "leads"
            yield f"- In {where}, Fusee {leads} over Restate for {_joined(wins[:LEADS_NAMED])}."


def wins_and_losses(engines: Results | None, saved: SavedRows) -> str:
    """Summarize the wins, and list every loss, the worst first."""
    found = list(comparisons(saved))
    wins = [*(_short_chains(engines) if engines else ()), *_wins(found)]
    losses = [
        [one.where, one.what, f"{1 / one.ratio:.1f} times as long{one.detail}"]
        for one in sorted(found)
        if one.ratio < BEHIND
    ]
    ties = sum(BEHIND <= one.ratio <= AHEAD for one in found)
    parts = [COMPARISONS_PLOT] if found else []
    parts += ["**Where Fusee wins**", "\n".join(wins), *([conditions(engines)] if engines else [])]
    parts.append("**Where it still loses to Restate**")
    if losses:
        parts.append(markdown(["in", "workload", "Fusee takes"], losses))
    parts.append(
        f"Of {len(found)} comparisons with Restate, Fusee loses {len(losses) or 'none'} and ties "
        f"{ties or 'none'}. A tie is a speed between {BEHIND} and {AHEAD} times Restate's."
    )
    if found:
        median = p50([one.ratio for one in found])
        parts[-1] += f" Over wins, ties and losses alike, the median is {median:.1f} times."
    if not any(row.limits for row in saved.get("rival_shapes", ())):
        parts.append(
            "This count is incomplete: results are missing for the "
            "[other workloads](../bench/BOUNDS.md#shapes-beside-restate), where losses are most "
            "likely."
        )
    return "\n\n".join(parts)
