// Shares one sign-in among the console's tabs. They pass the token to each other, so that it is in no
// storage that outlives them.

import { pause, token } from "./api.mjs";

/** Time to wait for another tab's answer. A later answer is still accepted. */
const ANSWER_MS = 250;

/** Named by the URL, because behind a proxy another path prefix may be another cluster. */
const channel = new BroadcastChannel(import.meta.url);

/** Also forgets the history of SQL, which may be another user's. */
function restartWith(/** @type {string} */ text) {
  sessionStorage.clear();
  if (text) token.set(text);
  location.reload();
}

/** @param {MessageEvent} message */
channel.onmessage = ({ data }) => {
  const isSignedOut = !token.get() || document.querySelector("main .sign-in") !== null;
  if (data.kind === "ask" && !isSignedOut) channel.postMessage({ kind: "token", text: token.get() });
  if (data.kind === "token" && isSignedOut && data.text !== token.get()) restartWith(data.text);
  if (data.kind === "sign out" && token.get()) restartWith("");
};

/** If another tab is signed in, this one loads again with its token. */
export async function askOtherTabs() {
  channel.postMessage({ kind: "ask" });
  await pause(ANSWER_MS);
}

/** @param {string} text */
export function signInEverywhere(text) {
  channel.postMessage({ kind: "token", text: text.trim() });
  restartWith(text);
}

export function signOutEverywhere() {
  channel.postMessage({ kind: "sign out" });
  restartWith("");
}
