//go:build linux

package quire

import (
	"strings"
	"testing"
	"time"
)

// mattn/go-sqlite3 has stored the hours 8 to 12 in Berlin. A query from 10:00 on finds three rows.
func TestTimesCompareWithStoredOffsets(t *testing.T) {
	requireCluster(t)
	url := "quire://" + findLeader(t).address + "/stored_offsets"
	ten := time.Date(2024, 1, 2, 10, 0, 0, 0, time.FixedZone("CET", 3600))
	const count = "SELECT count(*) FROM visit WHERE at >= ?"

	offset := open(t, url+"?times=offset")
	mustExec(t, offset, "DROP TABLE IF EXISTS visit; CREATE TABLE visit(at DATETIME, n)")
	for hour := -2; hour <= 2; hour++ {
		mustExec(t, offset, "INSERT INTO visit(at) VALUES (?)", ten.Add(time.Duration(hour)*time.Hour))
	}
	expectValue(t, offset, "2024-01-02 08:00:00+01:00", "SELECT min(at) FROM visit")
	expectValue(t, offset, "3", count, ten)

	// A time that was read has its offset too.
	unchosen := open(t, url)
	var stored time.Time
	check(t, unchosen.QueryRow("SELECT at FROM visit").Scan(&stored))
	for _, moment := range []time.Time{ten, stored} {
		_, err := unchosen.Exec("DELETE FROM visit WHERE at >= ?", moment)
		if err == nil || !strings.Contains(err.Error(), "visit.at holds times with an offset") {
			t.Fatalf("got %v", err)
		}
	}

	mustExec(t, offset, `UPDATE visit SET at = datetime(substr(at, 1, 19) || substr(at, -6))
		|| substr(at, 20, length(at) - 25) || '+00:00' WHERE at GLOB '*[+-]??:??'`)
	expectValue(t, unchosen, "3", count, ten)
	expectValue(t, open(t, url+"?times=utc"), "3", count, ten)
}

func TestOffsetsAreFoundInAnyColumnOfTexts(t *testing.T) {
	requireCluster(t)
	noon := time.Date(2024, 1, 1, 12, 0, 0, 0, time.FixedZone("CEST", 7200))
	for name, stored := range map[string]string{
		"mattn": "2024-01-01 12:00:00+02:00", "modernc": "2024-01-01 12:00:00.5 +0200 CEST m=+0.001",
	} {
		db := open(t, "quire://"+findLeader(t).address+"/offsets_of_"+name)
		mustExec(t, db, "CREATE TABLE visit(at TEXT)")
		mustExec(t, db, "INSERT INTO visit VALUES (?)", stored)
		if _, err := db.Exec("DELETE FROM visit WHERE at > ?", noon); err == nil {
			t.Fatalf("%s: the time was compared in UTC", name)
		}
	}
}

func TestTimesOfOtherDriversAreRead(t *testing.T) {
	expected := time.UnixMilli(1700000000500)
	for _, read := range []any{
		unixTime(1700000000500), parseTime("2023-11-15 00:13:20.5 +0200 CEST m=+0.001"),
	} {
		if moment, _ := read.(time.Time); !moment.Equal(expected) {
			t.Fatalf("got %v", read)
		}
	}
}

func TestForeignKeysOfTheConnectionString(t *testing.T) {
	requireCluster(t)
	url := "quire://" + findLeader(t).address + "/chosen_keys"
	off := open(t, url+"?foreign_keys=false")
	mustExec(t, off, `CREATE TABLE p(id PRIMARY KEY); CREATE TABLE c(p REFERENCES p ON DELETE CASCADE);
		INSERT INTO p VALUES (1); INSERT INTO c VALUES (1), (2)`)
	if _, err := open(t, url).Exec("DROP TABLE p"); err == nil {
		t.Fatal("the drop has deleted a child row")
	}
	mustExec(t, open(t, url+"?foreign_keys=true"), "DROP TABLE p")
	expectValue(t, off, "2", "SELECT sum(p) FROM c")
}
