/* global document, EventSource, fetch, FormData, setTimeout */

const EVENTS_SHOWN = 20;
const REFRESH_MS = 300;

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/**
 * Makes a table's row. `append` adds a string as text, so an item's name never becomes HTML.
 * @param {(string | Node)[]} cells
 */
function row(...cells) {
  const line = document.createElement("tr");
  for (const cell of cells) line.insertCell().append(cell);
  return line;
}

/**
 * @param {string} path
 * @param {object} body
 */
async function post(path, body) {
  const headers = { "Content-Type": "application/json" };
  try {
    const answer = await fetch(path, { method: "POST", headers, body: JSON.stringify(body) });
    element("problem").textContent = (await answer.json()).error ?? "";
  } catch {
    element("problem").textContent = "The service did not answer. Check the log before you retry.";
  }
}

/** @param {{id: string, items: number, cents: number, last_item: string, shipped: number}} order */
function orderRow({ id, items, cents, last_item, shipped }) {
  const ship = document.createElement("button");
  ship.textContent = "Ship";
  ship.onclick = () => post(`/orders/${encodeURIComponent(id)}/ship`, {});
  return row(id, `${items}`, `${cents}`, last_item, shipped ? "shipped" : ship);
}

/** The read model lags the log, and also changes in a rebuild. So the page polls it. */
async function showOrders(shown = "") {
  try {
    const answer = await fetch("/orders");
    const text = await answer.text();
    if (answer.ok && text !== shown) {
      element("orders").replaceChildren(...JSON.parse(text).map(orderRow));
      shown = text;
    }
  } catch {
    // The log's status shows the outage.
  }
  setTimeout(showOrders, REFRESH_MS, shown);
}

const form = /** @type {HTMLFormElement} */ (element("add"));
form.addEventListener("submit", (submit) => {
  submit.preventDefault();
  const { order, item, cents } = Object.fromEntries(new FormData(form));
  post(`/orders/${encodeURIComponent(`${order}`)}/items`, { item, cents: Number(cents) });
});

// After a break, the browser connects again and sends the last id. So it misses no event.
const log = new EventSource("/events");
log.addEventListener("ready", () => (element("status").textContent = "live"));
log.addEventListener("error", () => (element("status").textContent = "connecting"));
// A restore has removed events that the page shows.
log.addEventListener("rewound", () => element("events").replaceChildren());
log.addEventListener("message", (message) => {
  const { order, type, data } = JSON.parse(message.data);
  const [number] = message.lastEventId.split("-");
  element("events").prepend(row(number, order ?? "", type, JSON.stringify(data)));
  element("events").children[EVENTS_SHOWN]?.remove();
});

showOrders();
