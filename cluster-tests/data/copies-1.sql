-- The table of copies in _quire, as 0.16 stores it.
CREATE TABLE copies(slot INTEGER PRIMARY KEY, number INTEGER, database INTEGER);
INSERT INTO copies VALUES(0, 0, 12);
