// Makes a regular expression for the node's REGEXP that finds a text in any case, and with any accents.
// So "sao" finds "São", and "São" finds "SAO". SQLite's own LIKE and lower() know only ASCII.

/** The node refuses a longer pattern. */
const PATTERN_BYTES_MAX = 4096;

/** Combining accents, which follow their letter. macOS writes file names in this form. */
const ACCENTS = "[\u0300-\u036f]";
const ACCENTS_OF_A_LETTER = new RegExp(`(?<=\\p{L})${ACCENTS}+`, "gu");

/** Letters that Unicode does not split into a plain letter and an accent. */
const PLAIN_SPELLINGS = new Map(
  Object.entries({ ø: "o", ł: "l", đ: "d", ð: "d", ħ: "h", ŧ: "t", ı: "i", ς: "σ", ß: "ss", æ: "ae", œ: "oe" }),
);

/** The first and last code points of Unicode's blocks for Latin, Greek and Cyrillic. */
const BLOCKS = [
  [0xc0, 0x52f],
  [0x1e00, 0x1fff],
];

/**
 * Returns a text in lower case and without accents.
 * @param {string} text
 */
export function plain(text) {
  const letters = text.normalize("NFD").replace(ACCENTS_OF_A_LETTER, "").normalize("NFC").toLowerCase();
  return [...letters].map((letter) => PLAIN_SPELLINGS.get(letter) ?? letter).join("");
}

/** Returns the letters that have each plain spelling, such as "çćĉ…" for "c". */
function listVariants() {
  /** @type {Map<string, string>} */
  const variants = new Map();
  for (const [first, last] of BLOCKS) {
    for (let code = first; code <= last; code++) {
      const letter = String.fromCodePoint(code);
      // The pattern ignores case. But İ has no lower case of one character.
      const isNeeded = /\p{Ll}|İ/u.test(letter);
      const spelling = plain(letter);
      if (isNeeded && spelling !== letter) variants.set(spelling, (variants.get(spelling) ?? "") + letter);
    }
  }
  return variants;
}

const VARIANTS = listVariants();

/** @param {string} text */
const escaped = (text) => text.replace(/[\\.+*?()|[\]{}^$]/g, "\\$&");

/**
 * @param {string} spelling One plain character, or a pair such as "ss" that may be written as one.
 * @returns {string}
 */
function anyVariant(spelling) {
  if (!/^\p{L}/u.test(spelling)) return escaped(spelling);
  const letters = [...spelling];
  const variants = VARIANTS.get(spelling) ?? "";
  if (letters.length === 1) return `[${spelling}${variants}]${ACCENTS}*`;
  return `(?:${letters.map(anyVariant).join("")}|[${variants}]${ACCENTS}*)`;
}

/**
 * Returns null if the text is too long for a pattern.
 * @param {string} text
 * @param {"^" | ""} anchor
 */
export function patternOf(text, anchor) {
  const spellings = plain(text).match(/ss|ae|oe|./gsu) ?? [];
  // `plain` also normalizes other scripts, so the text as it was typed needs its own alternative.
  const inAnyForm = `(?i)${anchor}(?:${escaped(text)}|${spellings.map(anyVariant).join("")})`;
  const inAnyCase = `(?i)${anchor}${escaped(text)}`;
  const encoder = new TextEncoder();
  return [inAnyForm, inAnyCase].find((pattern) => encoder.encode(pattern).length <= PATTERN_BYTES_MAX) ?? null;
}
