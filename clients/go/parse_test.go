package quire

import (
	"bufio"
	"bytes"
	"database/sql/driver"
	"fmt"
	"strings"
	"testing"
)

var wrongToken = "qt_01234567_" + strings.Repeat("0", 64)

func TestConnectionStrings(t *testing.T) {
	for dsn, problem := range map[string]string{
		"quire://a:1,[::1]:2,/run/q/shop?read=lease&timeout=500ms": "",
		"a:1/shop":                     "write quire://",
		"quire://a:1":                  "write quire://",
		"quire://a:1/":                 "write quire://",
		"quire://a/shop":               "has no port",
		"quire://a:1/shop?timeuot=5s":  "is invalid",
		"quire://a:1/shop?timeout=5":   "is invalid",
		"quire://a:1/shop?read=strong": "is invalid",
		"quire://a:1/shop?create=no":   "is invalid",
		"quire://a:1/shop?ca_file=":    "is invalid",
		"quire://a:1/s?cert_file=a":    "set both",
		"quire://a:1/s?ca_file=go.mod": "has no certificate",
		"quire://a:1/s?token_file=%61": "open a:",
	} {
		_, err := Driver{}.OpenConnector(dsn)
		if (err == nil) != (problem == "") || err != nil && !strings.Contains(err.Error(), problem) {
			t.Errorf("%s: got %v, want %q", dsn, err, problem)
		}
	}
}

func TestTokensInConnectionStringsAreRefusedAndNotShown(t *testing.T) {
	for _, form := range []string{
		"quire://a:1/shop?token=%s", "quire://a:1/shop?token_file=%s", "quire://u:%s@a:1/shop", "%s",
	} {
		_, err := Driver{}.OpenConnector(fmt.Sprintf(form, wrongToken))
		if err == nil || strings.Contains(err.Error(), "qt_") {
			t.Errorf("%s: got %v", form, err)
		}
	}
}

func TestEffectsOfStatements(t *testing.T) {
	for text, want := range map[string]effect{
		"/* insert */ select 1;":                               effectRead,
		"WITH a AS (SELECT replace('into', 1, 2)) VALUES (1)":  effectRead,
		"WITH a AS (SELECT 1) REPLACE INTO t SELECT * FROM a":  effectWrite,
		"WITH a AS (SELECT 1) DELETE FROM t":                   effectWrite,
		"PRAGMA user_version":                                  effectRead,
		"PRAGMA main.user_version(3)":                          effectWrite,
		"CREATE TEMP TRIGGER a INSERT ON t BEGIN SELECT 1;END": effectWriteWithoutID,
		"CREATE TABLE IF NOT EXISTS [Temp].a(v)":               effectWriteWithoutID,
		"CREATE TABLE temp AS SELECT temp.v FROM t temp":       effectWrite,
		"ROLLBACK TRANSACTION TO a":                            effectSavepoint,
		"rollback -- to a":                                     effectRollback,
	} {
		if got := splitStatements(text); len(got) != 1 || got[0].effect != want {
			t.Errorf("%s: got %+v", text, got)
		}
	}
}

func TestOversizedFramesAreRefused(t *testing.T) {
	header := []byte{0xff, 0xff, 0xff, 0xff, answerRows, 0, 0, 0}
	s := &socket{reader: bufio.NewReader(bytes.NewReader(header))}
	if _, err := s.receive(answerRows); err == nil || !strings.Contains(err.Error(), "announced") {
		t.Errorf("got %v", err)
	}
	values := []driver.Value{make([]byte, frameBytesMax)}
	if _, err := encodeSQL(requestExec, "?", values); err == nil {
		t.Error("an oversized request was encoded")
	}
}

func TestRowsThatAreCutShortAreMalformed(t *testing.T) {
	body := encoder{}.putWord(2).putText("a").putText("b").
		putWord(valueText | valueBlob<<4).putText("a long text").putBlob(make([]byte, 9)).
		putWord(rowsDone)
	for length := 0; length <= len(body); length += wordBytes {
		f := &frame{kind: answerRows, body: body[:length]}
		for row := make([]driver.Value, len(f.takeColumns())); f.takeRow(row); {
		}
		if (f.err == nil) != (length == len(body)) {
			t.Errorf("%d of %d bytes: %v", length, len(body), f.err)
		}
	}
}
