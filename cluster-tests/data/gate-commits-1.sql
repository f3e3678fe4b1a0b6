CREATE TABLE gate_commits(database INTEGER PRIMARY KEY, version INTEGER);
INSERT INTO gate_commits VALUES(4,7);
