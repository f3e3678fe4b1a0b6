// Makes the errors of an interactive transaction say what has become of it.

import { LibsqlError } from "@libsql/client/http";

/** @import { InStatement, Transaction } from "@libsql/client" */

const KEEPS_TRANSACTION = /^\s*(select|insert|replace|update|delete|with|savepoint|release|rollback\s+to)\b/i;

/** @param {InStatement} statement */
function mayEndTransaction(statement) {
  const sql = typeof statement === "string" ? statement : (statement.sql ?? Object(statement)[0]);
  return !KEEPS_TRANSACTION.test(sql);
}

/** @param {Transaction} transaction */
export function withTrueErrors(transaction) {
  let mayHaveEnded = false;
  /** @type {LibsqlError | undefined} */
  let closedBy;

  /**
   * @param {LibsqlError} error
   * @returns {never}
   */
  function explain(error) {
    // An ORM answers an error with a ROLLBACK TO, and throws the error of that.
    if (closedBy && error.code === "TRANSACTION_CLOSED") throw closedBy;
    if (!transaction.closed) throw error;

    // No COMMIT was sent, and none can be sent now.
    const isLost = error.code === "OUTCOME_UNKNOWN" && !mayHaveEnded;
    closedBy ??= isLost ? new LibsqlError("the answer to a statement was lost", "TRANSACTION_LOST") : error;
    throw isLost ? closedBy : error;
  }

  // `execute` calls `batch`.
  const { batch, executeMultiple, commit } = transaction;
  transaction.batch = (statements) => {
    mayHaveEnded ||= statements.some(mayEndTransaction);
    return batch.call(transaction, statements).catch(explain);
  };
  transaction.executeMultiple = (sql) => {
    mayHaveEnded = true;
    return executeMultiple.call(transaction, sql).catch(explain);
  };
  transaction.commit = () => {
    mayHaveEnded = true;
    return commit.call(transaction).catch(explain);
  };
  return transaction;
}
