// The page shows only what the chat's stream says, so a reload or a second tab shows the same.

const $ = (selector) => document.querySelector(selector);
const pause = () => new Promise((resolve) => setTimeout(resolve, 1000));

if (!location.hash) history.replaceState(null, "", `#${crypto.randomUUID()}`);
addEventListener("hashchange", () => location.reload());
const chatId = encodeURIComponent(location.hash.slice(1));
const chatUrl = `chats/${chatId}`;
$("header a").href = `fusee/run?id=${chatId}`;

// Every route is safe to repeat, so a request is sent until the server has answered it.
async function put(path, body = {}) {
  const request = { method: "PUT", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
  for (;; await pause()) {
    const response = await fetch(chatUrl + path, request).catch(() => null);
    if (response?.ok) return true;
    if (response?.status < 500) {
      $("#notice").textContent = `The server refused the request with status ${response.status}.`;
      return false;
    }
  }
}

function add(className, text = "", id = "") {
  const entry = Object.assign(document.createElement("li"), { className, id, textContent: text });
  $("#chat").append(entry);
  return entry;
}

function showApproval({ id, text }) {
  const entry = add("approval", "", id);
  entry.append($("#approval").content.cloneNode(true));
  entry.querySelector("code").textContent = text;
  const buttons = entry.querySelectorAll("button");
  for (const button of buttons) {
    button.onclick = () => {
      buttons.forEach((one) => (one.disabled = true));
      put(`/approvals/${id}`, { is_approved: button.value === "yes" });
    };
  }
}

function showDecision({ id, kind }) {
  const entry = document.getElementById(id);
  entry.classList.add(kind);
  entry.querySelector("strong").textContent = kind === "approved" ? "Approved" : "Rejected";
  entry.querySelector("div").remove();
}

// Each request to the model is a step, and its words share one entry.
const stepId = ({ ordinal, position }) => `step-${ordinal}-${position}`;

function showItem(item) {
  const { value } = item;
  if (typeof value === "string") {
    (document.getElementById(stepId(item)) ?? add("answer", "", stepId(item))).append(value);
    return;
  }
  if (value.kind === "approval") showApproval(value);
  else if (value.kind === "approved" || value.kind === "rejected") showDecision(value);
  else if (value.kind !== "done") add(value.kind, value.text);
  const isIdle = value.kind === "done" || value.kind === "error";
  $("#chat").classList.toggle("working", !isIdle && value.kind !== "approval");
  $("form button").disabled = !isIdle;
}

let items = []; // What the page shows.

function showAll(all) {
  items = all;
  $("#chat").replaceChildren();
  $("#chat").classList.remove("working");
  $("form button").disabled = false;
  items.forEach(showItem);
}

function voids(restart, item) {
  if (item.position === null) return item.offset > (restart.code_void_after ?? Infinity);
  return item.position === restart.position && item.offset > (restart.void_after ?? 0);
}

// After a crash, the model answers anew. A reset also takes back later questions and approvals.
function showRestart(restart) {
  const dropped = items.find((item) => voids(restart, item));
  if (!dropped) return;
  const kept = items.filter((item) => !voids(restart, item));
  if (dropped.ordinal === restart.ordinal) {
    const text = "The answer was cut off, and began again. No finished step ran twice.";
    kept.push({ offset: restart.offset, position: null, value: { kind: "note", text } });
  }
  showAll(kept);
}

function showStatus(status, notice = "") {
  $("#status").textContent = status;
  $("#status").className = status.toLowerCase();
  $("#notice").textContent = notice;
}

async function follow() {
  if (!(await put(""))) return;
  showAll([]);
  // The browser reconnects by itself, and tells the server the last event that it has.
  const source = new EventSource(`${chatUrl}/events`);
  source.addEventListener("item", ({ data }) => {
    items.push(JSON.parse(data));
    showItem(items.at(-1));
  });
  source.addEventListener("restart", ({ data }) => showRestart(JSON.parse(data)));
  source.addEventListener("end", () => {
    source.close();
    showStatus("Ended", "This chat has ended.");
  });
  source.onopen = () => showStatus("Connected");
  source.onerror = () => {
    showStatus("Reconnecting", "The server is gone. The chat goes on when it is back.");
    // A browser gives up after an error status, such as a proxy's 502.
    if (source.readyState === EventSource.CLOSED) pause().then(follow);
  };
}

let sending = Promise.resolve(); // Questions keep their order while the server is away.
function ask(text) {
  sending = sending.then(() => put(`/questions/${crypto.randomUUID()}`, { text }));
}

$("form").onsubmit = (event) => {
  event.preventDefault();
  const text = $("#question").value.trim();
  if (text) ask(text);
  $("#question").value = "";
};
for (const button of document.querySelectorAll("#welcome button")) {
  button.onclick = () => ask(button.textContent);
}
sending = follow();
