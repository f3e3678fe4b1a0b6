import { PrismaLibSql } from "@prisma/adapter-libsql";

import type { Config } from "./index.mjs";

/** Prisma's adapter for libSQL, on a client that follows the leader. */
export class PrismaQuire extends PrismaLibSql {
  constructor(config: string | Config, options?: ConstructorParameters<typeof PrismaLibSql>[1]);
}
