CREATE TABLE archive_intervals(pattern TEXT PRIMARY KEY, every_ms INTEGER);
INSERT INTO archive_intervals VALUES('t_*',60000);
INSERT INTO archive_intervals VALUES('t_large',5000);
