// The lists of the page Cluster that need the role admin: who is connected, and what they run.

/** @import { Page } from "../api.mjs" */

import { json, pathOf } from "../api.mjs";
import { action, announce, bar, button, code, dialog, element, heading, note, reload, table } from "../dom.mjs";
import { counted, duration, figure, size, time } from "../values.mjs";

/**
 * @typedef {object} Session
 * @property {number} id
 * @property {string} client
 * @property {string} database
 * @property {string} statement
 * @property {boolean} is_running
 * @property {number} seconds
 * @property {number | null} transaction_seconds
 * @property {number | null} holds_slot_seconds
 * @property {number | null} waits_for_slot_seconds
 * @property {number} memory_bytes
 */

/** @param {string} text */
const title = (text) => bar(heading(text), button("Refresh", reload, { id: "refresh" }));

/** @type {(signal?: AbortSignal) => Promise<{ node: number, total: number, sessions: Session[] }>} */
const listSessions = (signal) => json("/sessions?leader", { signal });

/** @param {Session} session */
function stateOf({ is_running: isRunning, seconds, holds_slot_seconds: holds, waits_for_slot_seconds: waits }) {
  if (waits !== null) return `waits to write for ${duration(waits)}`;
  const state = `${isRunning ? "runs" : "idle"} for ${duration(seconds)}`;
  return holds === null ? state : `${state}, and has held the write slot for ${duration(holds)}`;
}

/**
 * @param {HTMLElement} main
 * @param {number} node
 * @param {Session} session
 */
function askToEnd(main, node, { id, client, database, statement }) {
  const output = element("div");
  const end = async () => {
    // After a restart, a node gives the same numbers to other sessions.
    const now = await listSessions();
    const isListed = now.sessions.some((it) => it.id === id && it.client === client && it.database === database);
    if (now.node !== node || !isListed) throw new Error("Nothing was ended: this session is no longer in the list.");

    const { ended } = await json(`/members/${node}/sessions/${id}`, { method: "DELETE" });
    if (ended === "nothing yet") announce(`The statement of session ${id} has not stopped yet.`, "bad");
    else announce(`The ${ended} of session ${id} has ended.`, "good");
    reload();
  };
  const effect = note("This stops its statement, and rolls back its transaction. An idle session is disconnected.");
  dialog(
    main,
    `End session ${id}?`,
    element("pre", {}, statement),
    effect,
    output,
    bar(action("End", output, end, "danger")),
  );
}

/** @param {Page} page */
export async function sessions({ main, signal }) {
  const { node, total, sessions } = await listSessions(signal);
  const rows = sessions.map((it) => [
    button("End…", () => askToEnd(main, node, it), { className: "quiet" }),
    String(it.id),
    it.client,
    it.database,
    stateOf(it),
    figure(duration(it.transaction_seconds)),
    figure(size(it.memory_bytes)),
    code(it.statement),
  ]);
  main.append(title(`${counted(total, "session")} on the leader, node ${node}`));
  main.append(table(["", "Session", "Client", "Database", "State", "Transaction", "Memory", "Statement"], rows));
  if (total > rows.length) main.append(note(`The ${rows.length} that block others most are shown.`));
}

/** @param {Page} page */
export async function statements({ main, database, signal }) {
  /** @type {({ statement: string } & Record<string, number>)[]} */
  const all = (await json(`${pathOf(database)}/statements`, { signal })).statements;
  const rows = all.map((it) => {
    const times = [it.seconds, it.seconds / (it.calls || 1), it.slot_wait_seconds].map(duration);
    const counts = [it.rows_returned, it.rows_changed, it.full_scans, it.errors, it.conflicts];
    return [code(it.statement), ...[it.calls, ...times, ...counts].map(figure)];
  });
  const columns = [
    "Statement",
    "Calls",
    "Time",
    "Each",
    "Waited",
    "Rows",
    "Changed",
    "Full scans",
    "Errors",
    "Conflicts",
  ];
  main.append(title(`Statements of ${database}, by their time on the leader`), table(columns, rows));
}

/** @param {Page} page */
export async function slow({ main, signal }) {
  /** @type {{ at: number, database: string, seconds: number, statement: string }[]} */
  const all = (await json("/slow?leader", { signal })).statements;
  const rows = all
    .sort((a, b) => b.at - a.at)
    .map((it) => [time(it.at * 1000), it.database, figure(duration(it.seconds)), code(it.statement)]);
  main.append(
    title("The leader's last slow statements"),
    rows.length > 0 ? table(["Ended", "Database", "Time", "Statement"], rows) : note("None."),
  );
}

/** @param {Page} page */
export async function users({ main, signal }) {
  /** @type {{ access: string, users: { name: string, has_password: boolean, roles: object, tokens: object[] }[] }} */
  const { access, users } = await json("/users", { signal });
  const rows = users.map((it) => {
    const roles = Object.entries(it.roles).map(([database, role]) => `${role} on ${database}`);
    return [it.name, roles.join(", "), it.has_password ? "yes" : "no", figure(it.tokens.length)];
  });
  main.append(title("Users"), table(["Name", "Roles", "Password", "Tokens"], rows));
  main.append(
    note(access === "open" ? "Access control is off, so every client is an admin." : "`quire user` changes them."),
  );
}
