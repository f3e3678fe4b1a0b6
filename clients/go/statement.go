package quire

// This file splits SQL text into statements, and assigns the arguments. It does no I/O.
// The rules are those of crates/base/src/sql. SQLite itself reports syntax errors.

import (
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// effect is the kind of a statement. The effect decides whether the driver may repeat it.
type effect int

const (
	effectRead effect = iota
	effectWrite
	effectWriteWithoutID // VACUUM, ATTACH, DETACH, CREATE TEMP
	effectSavepoint      // SAVEPOINT, RELEASE, ROLLBACK TO
	effectBegin
	effectCommit
	effectRollback
)

type statement struct {
	text       string
	effect     effect
	returning  bool     // Has a RETURNING clause.
	yieldsRows bool     // May have rows. The node refuses such a statement in an Exec request.
	temporary  bool     // Makes an object that ends with the socket.
	setting    string   // Name of the connection's setting that this PRAGMA changes, or empty.
	parameters []string // Parameters as written, in the order of SQLite's numbers.
	counters   counterUse
	hasSurplus bool // Words follow a COMMIT or ROLLBACK, as after a forgotten semicolon.
}

func isWordByte(b byte) bool {
	return b >= 0x80 || b == '_' || b == '$' || '0' <= b && b <= '9' || 'a' <= b|0x20 && b|0x20 <= 'z'
}

// scanToken returns the length of the first token. blank is true for white space and comments.
func scanToken(text string) (length int, blank bool) {
	lengthThrough := func(start int, end string) int {
		if at := strings.Index(text[start:], end); at >= 0 {
			return start + at + len(end)
		}
		return len(text)
	}
	switch first := text[0]; {
	case strings.IndexByte(" \t\n\r\f", first) >= 0:
		return 1, true
	case strings.HasPrefix(text, "\ufeff"):
		return 3, true
	case strings.HasPrefix(text, "--"):
		return lengthThrough(2, "\n"), true
	case strings.HasPrefix(text, "/*"):
		return lengthThrough(2, "*/"), true
	case first == '\'' || first == '"' || first == '`':
		return lengthThrough(1, text[:1]), false
	case first == '[':
		return lengthThrough(1, "]"), false
	case first == '?':
		return len(text) - len(strings.TrimLeft(text[1:], "0123456789")), false
	case first == ':' || first == '@' || isWordByte(first):
		for length = 1; length < len(text) && isWordByte(text[length]); {
			length++
		}
		return length, false
	}
	return 1, false
}

// splitStatements leaves out empty statements.
func splitStatements(text string) (statements []statement) {
	var tokens []string
	start := 0
	for at := 0; at < len(text); {
		length, blank := scanToken(text[at:])
		token := text[at : at+length]
		if token == ";" && !isWithinTrigger(tokens) {
			if len(tokens) > 0 {
				statements = append(statements, newStatement(text[start:at], tokens))
			}
			tokens, start = tokens[:0], at+1
		} else if !blank {
			tokens = append(tokens, token)
		}
		at += length
	}
	if len(tokens) > 0 {
		statements = append(statements, newStatement(text[start:], tokens))
	}
	return statements
}

// isAnyAt reports whether the token at an index is one of the words.
func isAnyAt(tokens []string, index int, words ...string) bool {
	for _, word := range words {
		if 0 <= index && index < len(tokens) && strings.EqualFold(tokens[index], word) {
			return true
		}
	}
	return false
}

func containsAny(tokens []string, words ...string) bool {
	for i := range tokens {
		if isAnyAt(tokens, i, words...) {
			return true
		}
	}
	return false
}

// isWithinTrigger reports whether the tokens are a CREATE TRIGGER without its END.
func isWithinTrigger(tokens []string) bool {
	at, last := 0, len(tokens)-1
	for isAnyAt(tokens, at, "EXPLAIN", "QUERY", "PLAN", "CREATE", "TEMP", "TEMPORARY") {
		at++
	}
	ended := isAnyAt(tokens, last-1, ";") && isAnyAt(tokens, last, "END")
	return at > 0 && isAnyAt(tokens, at, "TRIGGER") && !ended
}

func newStatement(text string, tokens []string) statement {
	s := statement{text: text, effect: effectWrite, parameters: listParameters(tokens)}
	switch strings.ToUpper(tokens[0]) {
	case "SELECT", "VALUES", "EXPLAIN":
		s.effect = effectRead
	case "WITH":
		// REPLACE is also a function, so INTO marks both INSERT and REPLACE.
		if !containsAny(tokens, "INTO", "UPDATE", "DELETE") {
			s.effect = effectRead
		}
	case "PRAGMA":
		s.effect, s.setting = classifyPragma(tokens[1:])
		s.yieldsRows = true
	case "CREATE":
		// With an id, a repeat on a new socket would succeed without making the object.
		if s.temporary = createsTemporary(tokens); s.temporary {
			s.effect = effectWriteWithoutID
		}
	case "VACUUM", "ATTACH", "DETACH":
		s.effect, s.temporary = effectWriteWithoutID, isAnyAt(tokens, 0, "ATTACH")
	case "SAVEPOINT", "RELEASE":
		s.effect = effectSavepoint
	case "BEGIN":
		s.effect = effectBegin
	case "COMMIT", "END":
		s.effect = effectCommit
	case "ROLLBACK":
		if s.effect = effectRollback; containsAny(tokens, "TO") {
			s.effect = effectSavepoint
		}
	}
	if s.effect == effectCommit || s.effect == effectRollback {
		s.hasSurplus = len(tokens) > 3 || len(tokens) > 1 && !isAnyAt(tokens, 1, "TRANSACTION")
	}
	s.returning = s.effect == effectWrite && containsAny(tokens, "RETURNING")
	s.yieldsRows = s.yieldsRows || s.returning || s.effect == effectRead
	s.counters = findCounterUse(tokens, s.effect)
	return s
}

// createsTemporary recognizes CREATE TEMP TABLE t, CREATE TABLE temp.t, and the like.
func createsTemporary(tokens []string) bool {
	at := 1
	for isAnyAt(tokens, at, "UNIQUE", "VIRTUAL", "TABLE", "VIEW", "INDEX", "TRIGGER",
		"IF", "NOT", "EXISTS") {
		at++
	}
	return isAnyAt(tokens, 1, "TEMP", "TEMPORARY") ||
		isAnyAt(tokens, at+1, ".") && unquoteName(tokens[at]) == "temp"
}

// unquoteName also changes the name to lower case.
func unquoteName(token string) string { return strings.ToLower(strings.Trim(token, "'\"`[]")) }

// classifyPragma takes the tokens after PRAGMA. The names are from src/sqlite/pragma.rs.
func classifyPragma(tokens []string) (_ effect, setting string) {
	if isAnyAt(tokens, 1, ".") {
		tokens = tokens[2:]
	}
	if len(tokens) == 0 {
		return effectRead, ""
	}
	hasValue := len(tokens) > 1
	switch name := unquoteName(tokens[0]); name {
	case "incremental_vacuum", "optimize":
		return effectWrite, ""
	case "user_version", "application_id", "auto_vacuum":
		if hasValue {
			return effectWrite, ""
		}
	case "busy_timeout", "case_sensitive_like", "foreign_keys", "ignore_check_constraints",
		"legacy_alter_table", "query_only", "recursive_triggers", "secure_delete":
		if hasValue {
			return effectRead, name
		}
	}
	return effectRead, ""
}

// listParameters numbers the parameters as SQLite does. An unused number counts as "?".
func listParameters(tokens []string) (parameters []string) {
	named := map[string]bool{}
	for _, token := range tokens {
		switch {
		case token == "?":
			parameters = append(parameters, token)
		case token[0] == '?':
			number, _ := strconv.Atoi(token[1:])
			for len(parameters) < number && len(parameters) < parametersMax {
				parameters = append(parameters, "?")
			}
		case len(token) > 1 && strings.IndexByte(":@$", token[0]) >= 0 && !named[token]:
			named[token] = true
			parameters = append(parameters, token)
		}
	}
	return parameters
}

// bindArguments returns the values for each statement.
func bindArguments(statements []statement, args []driver.NamedValue) ([][]driver.Value, error) {
	names := map[string]int{}
	for i, arg := range args {
		if (arg.Name == "") != (args[0].Name == "") {
			return nil, errors.New("quire: some arguments have no name: name all of them, or none")
		}
		if arg.Name != "" {
			names[arg.Name] = i
		}
	}
	values, used, offset := make([][]driver.Value, len(statements)), make([]bool, len(args)), 0
	for i, s := range statements {
		for position, parameter := range s.parameters {
			index, found := names[parameter[1:]]
			if len(names) == 0 {
				// SQLite would give "$2, $1" the first and the second argument.
				if n, err := strconv.ParseUint(parameter[1:], 10, 16); err == nil && n > 0 {
					position = int(n) - 1
				}
				index, found = offset+position, offset+position < len(args)
			}
			if !found {
				return nil, fmt.Errorf("quire: parameter %d (%s) has no argument", position+1, parameter)
			}
			values[i], used[index] = append(values[i], args[index].Value), true
		}
		offset += len(s.parameters)
	}
	for i := range args {
		if !used[i] {
			return nil, fmt.Errorf("quire: argument %d has no parameter in the statement", i+1)
		}
	}
	return values, nil
}

// checkTransactions refuses a text that would leave a transaction on a connection of the pool.
// It also refuses a text that would end the transaction of a sql.Tx.
func checkTransactions(statements []statement, withinTx bool) error {
	open := withinTx
	for _, s := range statements {
		// The driver sends its own text for such a statement, so the node cannot check it.
		if s.hasSurplus {
			return fmt.Errorf("quire: syntax error in %.60q", strings.TrimSpace(s.text))
		}
		switch s.effect {
		case effectBegin, effectCommit, effectRollback:
			if withinTx || open == (s.effect == effectBegin) {
				return errTransactionText
			}
			open = !open
		case effectSavepoint:
			if !open {
				return errors.New("quire: a savepoint needs a transaction: call BeginTx first")
			}
		}
	}
	if open != withinTx {
		return errTransactionText
	}
	return nil
}

var errTransactionText = errors.New("quire: BEGIN, COMMIT or ROLLBACK is not allowed here: " +
	"use BeginTx, Commit and Rollback")
