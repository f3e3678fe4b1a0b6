// Keeps triggers from writing during an undo, because the undo reverts their rows itself.
//
// Invariant: each *shield*, a temporary trigger with RAISE(IGNORE), is dropped before the commit.

/** @import { Sql } from "../sql.mjs" */
/** @import { Change, Write } from "./triggers.mjs" */
/** @import { Step, Undo } from "./undo.mjs" */

import { integer, quoted, sql } from "../sql.mjs";
import { distinctChanges, writesAfter } from "./triggers.mjs";

/** A temporary table with the *turn*: the verb and table that the undo itself is writing. */
const TURN = quoted("quire turn");

const EVENTS = { INSERT: sql`INSERT`, UPDATE: sql`UPDATE`, DELETE: sql`DELETE` };

/** @param {Change} change */
const turnOf = ({ table, verb }) => `${verb} ${table.name}`;

/** @type {(write: Write, undo: Undo) => boolean} */
const needsNoShield = ({ table, verb }, { logs, mirrored }) =>
  table.type !== "table" || mirrored.has(table) || (verb === "INSERT" && logs.has(table));

/**
 * Returns what triggers may still write. A shield cannot distinguish the undo's update of a table from one
 * by the table's own trigger, so a column such as updated_at gets a new time.
 * @param {Undo} undo
 * @param {Step[]} steps
 */
export function unshielded(undo, steps) {
  const writes = writesAfter(undo.schema, distinctChanges(steps));
  return writes.filter((it) => needsNoShield(it, undo) || turnOf(it) === turnOf(it.cause));
}

/**
 * Returns all statements of an undo. Those without a `step` set the shields up, or take them down.
 * @param {Undo} undo
 * @param {Step[]} steps
 * @returns {{ sql: Sql, step?: Step }[]}
 */
export function withShields(undo, steps) {
  const defer = { sql: sql`PRAGMA defer_foreign_keys = ON` };
  const writes = writesAfter(undo.schema, distinctChanges(steps)).filter((it) => !needsNoShield(it, undo));
  const shields = [...new Map(writes.map((it) => [turnOf(it), it])).values()];
  if (shields.length === 0) return [defer, ...steps.map((step) => ({ sql: step.sql, step }))];

  const nameOf = (/** @type {number} */ number) => quoted(`quire shield ${number}`);
  // A trigger can have no bound parameters, so a turn is stored as the number of its shield.
  const numberOf = (/** @type {Change} */ change) => integer(shields.findIndex((it) => turnOf(it) === turnOf(change)));
  const setUp = [
    sql`CREATE TEMP TABLE ${TURN} AS SELECT -1 AS shield`,
    ...shields.map(
      (it, at) => sql`CREATE TEMP TRIGGER ${nameOf(at)} BEFORE ${EVENTS[it.verb]} ON ${quoted("main", it.table.name)}
        WHEN (SELECT shield FROM ${TURN}) <> ${numberOf(it)} BEGIN SELECT RAISE(IGNORE); END`,
    ),
  ];
  const work = steps.flatMap((step, at) => {
    const isNewTurn = at === 0 || turnOf(step) !== turnOf(steps[at - 1]);
    const turn = isNewTurn ? [{ sql: sql`UPDATE ${TURN} SET shield = ${numberOf(step)}` }] : [];
    return [...turn, { sql: step.sql, step }];
  });
  const takeDown = [...shields.map((_, at) => sql`DROP TRIGGER temp.${nameOf(at)}`), sql`DROP TABLE temp.${TURN}`];
  return [defer, ...setUp.map((it) => ({ sql: it })), ...work, ...takeDown.map((it) => ({ sql: it }))];
}
