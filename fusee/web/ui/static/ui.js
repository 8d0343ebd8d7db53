// Live updates, the choice of light or dark, the key "/", and filters that apply at once. Every page also works without this.
"use strict";

const POLL_MS = 2000;
const STREAM_POLL_MS = 500;
const POLL_MS_MAX = 30000;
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
  let next = old.firstChild;
  for (const child of [...fresh.childNodes]) {
    // Text has no state, so skip it to reach an element that can be kept.
    while (next && child.nodeType === Node.ELEMENT_NODE && next.nodeType !== Node.ELEMENT_NODE) {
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
function isInUse() {
  return !getSelection().isCollapsed || document.querySelector("tbody a:hover, tbody a:focus-visible, tbody :checked, td.tick:hover");
}

function followUpdates(main, button, notice) {
  let isPaused = false;
  const shortestWait = () => (main.querySelector(".stream") ? STREAM_POLL_MS : POLL_MS);

  function showProblem(text) {
    notice.hidden = !text;
    notice.textContent = text ? `This page may be out of date. ${text}` : "";
  }

  // Return whether the page reports an outage. Such a page is slow, but takes nothing of the engine.
  async function refresh() {
    const response = await fetch(location.href);
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    const fresh = page.querySelector("main");
    if (response.ok && fresh) {
      if (!isPaused && !isInUse()) update(main, fresh);
      document.title = page.title;
      showTicked();
      showProblem("");
    } else if (fresh && main.querySelector("#problem")) {
      if (!isPaused && !isInUse()) update(main, fresh);
      document.title = page.title;
    } else {
      showProblem(page.querySelector("#problem")?.textContent || `The server answered with ${response.status}.`);
    }
    return Boolean(fresh?.querySelector("#outage"));
  }

  async function poll() {
    const began = performance.now();
    let isOutage = false;
    if (!isPaused && !document.hidden && !isInUse()) {
      isOutage = await refresh().catch(() => showProblem("The server does not answer."));
    }
    button.hidden = !("live" in main.dataset);
    const wait = isOutage ? POLL_MS : Math.max(shortestWait(), (performance.now() - began) * WAIT_PER_RESPONSE_TIME);
    if (!button.hidden) setTimeout(poll, Math.min(wait, POLL_MS_MAX));
  }

  button.hidden = false;
  button.addEventListener("click", () => {
    isPaused = !isPaused;
    button.textContent = isPaused ? "Paused" : "Live";
    button.classList.toggle("paused", isPaused);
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
addEventListener("pageshow", showTicked); // The browser restores the ticks when the user goes back.
