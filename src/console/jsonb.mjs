// Reads SQLite's binary JSON, so that a cell can show it as text.
//
// Each element has a header with its type and its size, and then its content.

const CONSTANTS = ["null", "true", "false"];
const [LAST_NUMBER, RAW_TEXT, ARRAY, OBJECT] = [6, 10, 11, 12];

/** Sizes from 12 to 15 mean that the real size follows, in 1, 2, 4 or 8 bytes. */
const LONG_SIZE = 12;

/** @param {Uint8Array} bytes */
function elements(bytes) {
  /** @type {string[]} */
  const all = [];
  for (let at = 0; at < bytes.length;) {
    const [type, short] = [bytes[at] & 15, bytes[at] >> 4];
    const start = at + 1 + (short < LONG_SIZE ? 0 : 2 ** (short - LONG_SIZE));
    const size = short < LONG_SIZE ? short : bytes.subarray(at + 1, start).reduce((sum, it) => sum * 256 + it, 0);
    at = start + size;
    if (at > bytes.length) throw new RangeError("an element is cut off");
    all.push(jsonOf(type, bytes.subarray(start, at)));
  }
  return all;
}

/**
 * @param {number} type
 * @param {Uint8Array} content
 * @returns {string}
 */
function jsonOf(type, content) {
  if (type === ARRAY) return `[${elements(content).join(",")}]`;
  if (type === OBJECT) {
    const parts = elements(content).map((it, at) => (at === 0 ? it : `${at % 2 === 1 ? ":" : ","}${it}`));
    return `{${parts.join("")}}`;
  }
  if (type > OBJECT) throw new RangeError("unknown type");
  const text = new TextDecoder("utf-8", { fatal: true }).decode(content);
  if (type < CONSTANTS.length) return `${CONSTANTS[type]}${text}`;
  if (type <= LAST_NUMBER) return text;
  return type === RAW_TEXT ? JSON.stringify(text) : `"${text}"`;
}

/**
 * Returns null unless the blob is an array or an object. Many other blobs would pass for a number.
 * @param {string} base64
 */
export function jsonbText(base64) {
  const bytes = Uint8Array.from(atob(base64), (it) => it.charCodeAt(0));
  if (![ARRAY, OBJECT].includes(bytes[0] & 15)) return null;
  try {
    const text = elements(bytes).join(" ");
    JSON.parse(text);
    return text;
  } catch {
    return null;
  }
}
