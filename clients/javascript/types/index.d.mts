import type { Client, IntMode } from "@libsql/client";

export interface Config {
  /** Such as `quire://a:9001,b:9001,c:9001/shop?ca_file=ca.pem&token_file=shop.token`. */
  url: string;
  /** A token, in place of `token_file`. */
  authToken?: string;
  /** `true` trusts the system's CAs. An object has PEM texts, in place of the URL's files. */
  tls?: boolean | { ca?: string; cert?: string; key?: string };
  /** Keeps the members that the client has learned for its next start. */
  serverStore?: ServerStore;
  /** As in `@libsql/client`. */
  intMode?: IntMode;
  /** As in `@libsql/client`. */
  concurrency?: number;
}

/** What a client has learned. It counts only for a URL with the addresses `given`. */
export interface Servers {
  given: string[];
  cluster: string;
  members: string[];
}

export interface ServerStore {
  get(): Promise<Servers | undefined>;
  set(servers: Servers): Promise<void>;
}

/** Makes a client of `@libsql/client` that follows the leader. It connects at its first use. */
export function createClient(config: string | Config): Client;

/** Returns a server store in a JSON file. The file need not exist. */
export function fileStore(path: string): ServerStore;

/**
 * Runs `transaction` again after an error that has certainly stored nothing: a conflict, or a lost
 * leader. It must run one transaction, and have no other effect.
 */
export function retrying<T>(transaction: () => PromiseLike<T>): Promise<T>;
