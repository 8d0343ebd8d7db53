// Live updates, the choice of light or dark, the key "/", and filters that apply at once. Every page also works without this.
"use strict";

const POLL_MS = 2000;
const STREAM_POLL_MS = 500;
const POLL_MS_MAX = 30000;
const LATE_MS = 6000;
const STATE_MS = 250;
// A page that is slow to produce is requested less often, so that it takes little of the engine.
const WAIT_PER_RESPONSE_TIME = 40;

function storedTheme(theme) {
  try {
    if (theme) localStorage.setItem("fusee-theme", theme);
    return localStorage.getItem("fusee-theme");
  } catch {
    return theme; // The browser blocks storage.
  }
}

function applyTheme(theme) {
  if (theme) document.documentElement.dataset.theme = theme;
}

function switchTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const isDark = (document.documentElement.dataset.theme || system) === "dark";
  applyTheme(storedTheme(isDark ? "light" : "dark"));
}

function keyOf(node) {
  return `${node.nodeName} ${node.id || ""}`;
}

// Change `old` to match `fresh`. Nodes that stay keep their focus, scroll position and typed text.
function update(old, fresh) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === "open" || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  const ids = new Set([...fresh.children].map((child) => child.id));
  for (const child of [...old.children]) if (child.id && !ids.has(child.id)) child.remove();
  const oldIds = new Set([...old.children].map((child) => child.id));
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    // Skip to the element with this ID. Text has no state, so skip it to reach any element.
    const isKept = child.id && oldIds.delete(child.id);
    const isInTheWay = (node) => (isKept ? node.id !== child.id : child.nodeType === Node.ELEMENT_NODE && node.nodeType !== Node.ELEMENT_NODE);
    while (next && isInTheWay(next)) {
      const skipped = next;
      next = next.nextSibling;
      skipped.remove();
    }
    if (next && keyOf(next) === keyOf(child)) {
      update(next, child);
      next = next.nextSibling;
    } else {
      old.insertBefore(child, next);
    }
  }
  while (next) {
    const extra = next;
    next = next.nextSibling;
    extra.remove();
  }
}

// An update must not move a row that the user has ticked or is about to open, or change selected text.
function reasonToHold() {
  if (!getSelection().isCollapsed) return "text is selected";
  if (document.querySelector("tbody :checked")) return "runs are ticked";
  return document.querySelector("tbody a:hover, tbody a:focus-visible, td.tick:hover") ? "you point at a row" : "";
}

// A timeline follows the newest operations, unless that would take away a row that is open.
function urlToRefresh() {
  const url = new URL(location.href);
  const timeline = document.querySelector("#timeline:has(> details[open])");
  if (timeline) url.searchParams.set("from", timeline.dataset.first);
  return url;
}

function followUpdates(main, button, notice) {
  let isPaused = false;
  let dueSince = performance.now();
  let lastCostMs = 0;
  const shortestWait = () => (main.querySelector(".stream") ? STREAM_POLL_MS : POLL_MS);
  const mayUpdate = () => !isPaused && !document.hidden && !reasonToHold();

  function showProblem(text) {
    notice.hidden = !text;
    notice.textContent = text ? `This page may be out of date. ${text}` : "";
  }

  function state() {
    if (isPaused) return ["Paused", "paused", "Resume live updates"];
    if (reasonToHold()) return ["On hold", "paused", `Updates are on hold while ${reasonToHold()}`];
    const isLate = !notice.hidden || performance.now() - dueSince > LATE_MS;
    return isLate ? ["Late", "late", "Updates are late, so this page may be out of date"] : ["Live", "", "Pause live updates"];
  }

  function showState() {
    if (!mayUpdate()) dueSince = performance.now();
    const [text, style, title] = state();
    if (button.textContent !== text) button.textContent = text;
    button.className = `quiet ${style}`;
    button.title = title;
  }

  // Return whether the page has waited for a replica. Such a page is slow, but takes little of the engine.
  async function refresh() {
    const url = urlToRefresh();
    const response = await fetch(url);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = page.querySelector("main");
    const hasWaited = Boolean(fresh?.querySelector("#outage, [data-code=replica_unreachable]"));
    if (fresh && (response.ok || main.querySelector("#problem"))) {
      if (mayUpdate() && url.href === urlToRefresh().href) update(main, fresh);
      document.title = page.title;
      dueSince = performance.now();
      showTicked();
      showProblem("");
    } else {
      showProblem(page.querySelector("#problem")?.textContent || `The server answered with ${response.status}.`);
    }
    return hasWaited;
  }

  async function poll() {
    let wait = 0;
    if (mayUpdate()) {
      const began = performance.now();
      const hasWaited = await refresh().catch(() => showProblem("The server does not answer."));
      const costMs = hasWaited || !notice.hidden ? 0 : performance.now() - began;
      // One slow answer, as during a failover, does not show that the page is costly.
      wait = Math.min(costMs, lastCostMs) * WAIT_PER_RESPONSE_TIME;
      lastCostMs = costMs;
    }
    button.hidden = !("live" in main.dataset);
    if (button.hidden) clearInterval(stateTimer);
    else setTimeout(poll, Math.min(Math.max(wait, shortestWait()), POLL_MS_MAX));
  }

  const stateTimer = setInterval(showState, STATE_MS);
  button.hidden = false;
  button.addEventListener("click", () => {
    isPaused = !isPaused;
    showState();
  });
  setTimeout(poll, shortestWait());
}

applyTheme(storedTheme()); // This runs before the first paint, so the page does not flash.

document.addEventListener("DOMContentLoaded", () => {
  const [main, theme, live, stale] = ["content", "theme", "live", "stale"].map((id) => document.getElementById(id));
  theme.hidden = false;
  theme.addEventListener("click", switchTheme);
  if ("live" in main.dataset) followUpdates(main, live, stale);
});

// The arrow keys change a closed menu at each press, so only a choice with the pointer applies at once.
let usesKeyboard = false;
document.addEventListener("keydown", () => (usesKeyboard = true));
document.addEventListener("pointerdown", () => (usesKeyboard = false));
document.addEventListener("change", (event) => {
  if (event.target.matches(".filters select") && !usesKeyboard) event.target.form.requestSubmit();
});

document.addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  const hasModifier = event.ctrlKey || event.metaKey || event.altKey;
  if (event.key === "/" && search && !hasModifier && !event.target.matches("input, textarea")) {
    event.preventDefault();
    search.focus();
  }
});

// Say which runs the buttons above a list act on.
function showTicked() {
  const all = document.getElementById("tick-all");
  if (!all) return;
  const boxes = [...document.querySelectorAll("td.tick input")];
  const count = boxes.filter((box) => box.checked).length;
  all.checked = count === boxes.length;
  all.indeterminate = count > 0 && !all.checked;
  document.getElementById("bulk-scope").textContent = count ? `${count} selected:` : "All runs that match:";
}

document.addEventListener("change", (event) => {
  if (event.target.id === "tick-all") {
    for (const box of document.querySelectorAll("td.tick input")) box.checked = event.target.checked;
  }
  showTicked();
});

// When the user goes back, the browser restores the ticks, and the menus as they were on leaving.
addEventListener("pageshow", (event) => {
  if (event.persisted) document.querySelector("form.search")?.reset();
  showTicked();
});
