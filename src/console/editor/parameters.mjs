// Fields for the named parameters of the SQL in the editor.

import { element, select } from "../dom.mjs";
import { toJson, tokens } from "../sql.mjs";
import { readNumber } from "../values.mjs";

const FIELDS_MAX = 50;

const [AS_TYPED, TEXT, NULL] = ["number or text", "text", "NULL"];

/** In a link, the value of `:id` is the URL parameter `:id`, and its type is `type:id`. */
const TYPE_KEY = "type";

/**
 * @param {string} name
 * @param {URLSearchParams} urlParams
 */
function field(name, urlParams) {
  const input = element("input", { ariaLabel: name, value: urlParams.get(name) ?? "", size: 14 });
  const type = select(`Type of ${name}`, [AS_TYPED, TEXT, NULL], urlParams.get(TYPE_KEY + name) ?? AS_TYPED);
  const value = () => {
    // 007 is a code, and would lose its zeros as a number.
    const number = type.value === AS_TYPED && !/^-?0\d/.test(input.value) ? readNumber(input.value) : null;
    return type.value === NULL ? null : (number ?? input.value);
  };
  return { input, type, value, made: element("div", { className: "bar filter" }, name, input, type) };
}

export class Parameters {
  made = element("div", { className: "bar" });
  /**
   * A field keeps its value while its name is briefly missing from the text.
   * @type {Map<string, ReturnType<typeof field>>}
   */
  #fields = new Map();
  #urlParams;

  /** @param {URLSearchParams} urlParams Has the first values. */
  constructor(urlParams) {
    this.#urlParams = urlParams;
  }

  /** @param {string} text */
  #fieldsOf(text) {
    const names = new Set(tokens(text).filter((it) => /^[:@$?]./.test(it)));
    return [...names].slice(0, FIELDS_MAX).map((name) => {
      const known = this.#fields.get(name) ?? field(name, this.#urlParams);
      this.#fields.set(name, known);
      return { name, ...known };
    });
  }

  /** @param {string} text */
  show(text) {
    this.made.replaceChildren(...this.#fieldsOf(text).map((it) => it.made));
  }

  /**
   * Returns the `args` of a request.
   * @param {string} text
   */
  valuesFor(text) {
    return Object.fromEntries(this.#fieldsOf(text).map(({ name, value }) => [name, toJson(value())]));
  }

  /**
   * Returns the entries of a link.
   * @param {string} text
   */
  entriesFor(text) {
    return this.#fieldsOf(text).flatMap(({ name, input, type }) => [
      [name, input.value],
      ...(type.value === AS_TYPED ? [] : [[TYPE_KEY + name, type.value]]),
    ]);
  }
}
