CREATE TABLE dropped_grants(number INTEGER PRIMARY KEY, lineage TEXT, database TEXT, user TEXT, role TEXT, token TEXT, hash BLOB, expires INTEGER);
INSERT INTO dropped_grants VALUES(1,'3af0bf3e3249e19a-4','t_a','app','write',NULL,NULL,NULL);
INSERT INTO dropped_grants VALUES(2,'3af0bf3e3249e19a-4','t_a','app',NULL,'k3x9a0b1',X'0102',NULL);
INSERT INTO dropped_grants VALUES(3,'3af0bf3e3249e19a-9','t_a','app',NULL,'p7q2c4d5',X'0304',NULL);
