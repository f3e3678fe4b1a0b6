import { randomUUID } from "node:crypto";
import { readFile, rename, writeFile } from "node:fs/promises";

/** @type {typeof import("../types/index.mjs").fileStore} */
export function fileStore(path) {
  return {
    async get() {
      try {
        return JSON.parse((await readFile(path, "utf8")).trim());
      } catch (error) {
        if (/** @type {NodeJS.ErrnoException} */ (error).code === "ENOENT") return undefined;
        throw error;
      }
    },

    async set(servers) {
      // Several processes may share the file.
      const draft = `${path}.${randomUUID()}`;
      await writeFile(draft, `${JSON.stringify(servers)}\n`, { flush: true });
      await rename(draft, path);
    },
  };
}
