// The page shows only what the chat's stream says, so a reload or a second tab shows the same.

const [list, form, input, status] = ["ol", "form", "input", "[role=status]"].map((selector) =>
  document.querySelector(selector),
);
const pause = () => new Promise((resolve) => setTimeout(resolve, 500));

if (!location.hash) history.replaceState(null, "", `#${crypto.randomUUID()}`);
addEventListener("hashchange", () => location.reload());
const chatUrl = `chats/${encodeURIComponent(location.hash.slice(1))}`;

/** Sends a request until the server has answered it, and returns whether it was accepted. */
async function put(path, body) {
  for (; ; await pause()) {
    const response = await fetch(chatUrl + path, { method: "PUT", body }).catch(() => undefined);
    if (!response || response.status >= 500) continue;
    if (!response.ok) status.textContent = await response.text();
    return response.ok;
  }
}

function add(className, id = "") {
  return list.appendChild(Object.assign(document.createElement("li"), { className, id }));
}

/** `append` adds text, so markup in a question or an answer stays text. */
function show({ value, ordinal, position }) {
  if (typeof value === "string") {
    // Each request to the model is a step, and its words share one entry.
    const id = `step-${ordinal}-${position}`;
    (document.getElementById(id) ?? add("answer", id)).append(value);
  } else {
    if (value.kind !== "done") add(value.kind).append(value.text);
    list.ariaBusy = String(value.kind !== "done");
  }
}

/** Like `voids` of the package fusee. */
function voids(restart, item) {
  if (item.position === null) return item.offset > (restart.codeVoidAfter ?? Infinity);
  return item.position === restart.position && item.offset > (restart.voidAfter ?? 0);
}

let items = [];

function showOnly(kept) {
  items = kept;
  list.replaceChildren();
  items.forEach(show);
}

function follow() {
  showOnly([]);
  // The browser reconnects by itself, and tells the server the last event that it has.
  const source = new EventSource(`${chatUrl}/events`);
  source.onmessage = ({ data }) => {
    const event = JSON.parse(data);
    // After a crash, the model answers anew, and perhaps in other words.
    if (event.type === "restart") return showOnly(items.filter((item) => !voids(event, item)));
    items.push(event);
    show(event);
  };
  source.addEventListener("end", () => {
    source.close();
    status.textContent = "This chat has ended.";
  });
  source.onopen = () => {
    status.textContent = "Connected";
  };
  source.onerror = () => {
    status.textContent = "Reconnecting";
    // A browser gives up after an error status, such as a proxy's 502.
    if (source.readyState === EventSource.CLOSED) pause().then(follow);
  };
}

// Questions keep their order while the server is away.
let sending = put("").then((isOpen) => isOpen && follow());

form.onsubmit = (event) => {
  event.preventDefault();
  const text = input.value;
  input.value = "";
  sending = sending.then(() => put(`/questions/${crypto.randomUUID()}`, text));
};
