CREATE TABLE origins(database INTEGER PRIMARY KEY, is_copy INTEGER, source TEXT, lineage TEXT);
INSERT INTO origins VALUES(7,0,NULL,NULL);
INSERT INTO origins VALUES(12,1,NULL,NULL);
INSERT INTO origins VALUES(20,0,'3af0bf3e3249e19a-9@41','3af0bf3e3249e19a-4');
CREATE TABLE predecessors(successor TEXT, cluster TEXT, commits INTEGER, latest_ms INTEGER, since_ms INTEGER, is_partial INTEGER, PRIMARY KEY(successor, cluster));
INSERT INTO predecessors VALUES('91c2aa0d5be7f310','3af0bf3e3249e19a',812,1798376400000,1798376700000,1);
