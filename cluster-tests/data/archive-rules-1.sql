CREATE TABLE archive_rules(pattern TEXT PRIMARY KEY, destination TEXT, keep_ms INTEGER);
INSERT INTO archive_rules VALUES('*', 's3://bucket/quire', 2592000000), ('scratch', NULL, NULL);
CREATE TABLE archive_starts(id INTEGER, destination TEXT, since INTEGER, cluster TEXT, PRIMARY KEY(id, destination));
INSERT INTO archive_starts VALUES(4, 's3://bucket/quire', 9, '3af0bf3e3249e19a');
CREATE TABLE archives_off(id INTEGER, destination TEXT, database TEXT, keep_ms INTEGER, since INTEGER, PRIMARY KEY(id, destination));
INSERT INTO archives_off VALUES(7, 's3://bucket/quire', 'scratch', 2592000000, 9);
