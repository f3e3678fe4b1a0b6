//go:build linux

package quire

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// runQuire runs a command in dir, and returns its output.
func runQuire(t *testing.T, dir, arguments string) []byte {
	t.Helper()
	program, err := filepath.Abs(os.Getenv("QUIRE_BIN"))
	check(t, err)
	command := exec.Command(program, strings.Fields(arguments)...)
	command.Dir, command.Env, command.Stderr = dir, []string{}, os.Stderr
	output, err := command.Output()
	check(t, err)
	return output
}

// startSecureNode starts a node with the user shop. Its files are in dir. Files of another CA are
// in dir/other.
func startSecureNode(t *testing.T, dir string) *node {
	t.Helper()
	for _, place := range []string{dir, dir + "/other"} {
		check(t, os.MkdirAll(place, 0o700))
		runQuire(t, place, "cert secret secret")
		runQuire(t, place, "cert issue --secret-file secret --user shop")
		authority := runQuire(t, place, "cert ca --secret-file secret")
		check(t, os.WriteFile(place+"/ca.pem", authority, 0o600))
	}
	free, err := findFreeAddresses(1)
	check(t, err)
	flags := []string{"--cluster", free[0], "--secret-file", dir + "/secret"}
	n := &node{address: free[0], dir: dir + "/data", flags: flags}
	check(t, n.start())
	t.Cleanup(n.kill)
	// The node refuses a stranger only after it has read its users.
	if err := openSecure(t, n, dir, "").Ping(); !IsUnauthorized(err) {
		t.Fatalf("without a token: got %v", err)
	}
	runQuire(t, dir, "user add --control data shop --role shop=schema")
	check(t, os.WriteFile(dir+"/token", runQuire(t, dir, "user token --control data shop"), 0o600))
	check(t, os.WriteFile(dir+"/other/token", []byte(wrongToken), 0o600))
	return n
}

// openSecure takes settings with paths that are relative to dir.
func openSecure(t *testing.T, n *node, dir, settings string) *sql.DB {
	t.Helper()
	return open(t, secureDSN(n, dir, settings))
}

func secureDSN(n *node, dir, settings string) string {
	settings = strings.ReplaceAll(settings, "=", "="+dir+"/")
	return fmt.Sprintf("quire://%s/shop?timeout=%v&%s", n.address, patience, settings)
}

func expectUnauthorized(t *testing.T, db *sql.DB, reason string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := db.ExecContext(ctx, "INSERT INTO t VALUES ('refused')")
	if !IsUnauthorized(err) || !strings.Contains(err.Error(), reason) || ctx.Err() != nil {
		t.Errorf("got %v, want %q at once", err, reason)
	}
}

func TestCertificatesAndTokens(t *testing.T) {
	requireCluster(t)
	dir := t.TempDir()
	n := startSecureNode(t, dir)
	const certificate = "ca_file=ca.pem&cert_file=shop.pem&key_file=shop.key"
	const token = "ca_file=ca.pem&token_file=token"
	certified, withToken := openSecure(t, n, dir, certificate), openSecure(t, n, dir, token)
	createLog := func(settings string) error {
		_, err := openEvents(t, secureDSN(n, dir, settings)).CreateLog(context.Background(), "orders")
		return err
	}
	mustExec(t, certified, "CREATE TABLE t(v); INSERT INTO t VALUES (1)")
	mustExec(t, withToken, "INSERT INTO t VALUES (2)")
	expectValue(t, withToken, "1000000", "SELECT length(?)", make([]byte, 1000000))
	check(t, createLog(certificate))
	check(t, createLog(token))

	for settings, reason := range map[string]string{
		"ca_file=ca.pem":                                                  "needs a token",
		"ca_file=ca.pem&token_file=other/token":                           "is wrong",
		"ca_file=other/ca.pem&token_file=token":                           "unknown authority",
		"ca_file=ca.pem&cert_file=other/shop.pem&key_file=other/shop.key": "remote error",
	} {
		expectUnauthorized(t, openSecure(t, n, dir, settings), reason)
		// A node can reset the connection before its reason arrives. Then the outcome is unknown.
		if err := createLog(settings); !IsUnauthorized(err) &&
			!(errors.Is(err, ErrOutcomeUnknown) && strings.Contains(err.Error(), "cert_file")) {
			t.Errorf("events with %s: got %v", settings, err)
		}
	}
	expectUnauthorized(t, openSecure(t, findLeader(t), dir, "ca_file=ca.pem"), "TLS failed")

	// A new socket shows the token again.
	n.kill()
	check(t, n.start())
	expectTable(t, withToken, "1,2")
	expectTable(t, certified, "1,2")
}

func TestRefusalOfARetryLeavesTheOutcomeUnknown(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	refusal := newFrame(answerFailure).putWord(codeAuth).putText("the token was removed").finish()
	p.plan(fault{text: "INSERT", executed: true}, fault{text: "INSERT", answer: refusal})
	if _, err := db.Exec("INSERT INTO t VALUES (1)"); !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("got %v", err)
	}
	expectTable(t, db, "1")
}
