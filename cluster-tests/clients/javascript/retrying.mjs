// The loop that docs/transactions.md shows for drizzle and Prisma.

import { setTimeout as sleep } from "node:timers/promises";

const CONFLICT = /database is locked|the transaction was rolled back because/;

export async function retrying(transaction) {
  for (let run = 1; ; run++) {
    try {
      return await transaction();
    } catch (error) {
      if (run === 20 || !CONFLICT.test(`${error.message} ${error.cause?.message}`)) throw error;
      await sleep(Math.random() * Math.min(2 ** run, 200));
    }
  }
}
