-- The table quire_inherited in format 1, after a first run beside a history of dbmate.
DROP TABLE IF EXISTS quire_inherited;
CREATE TABLE quire_inherited(history TEXT PRIMARY KEY NOT NULL, versions TEXT NOT NULL, format INTEGER NOT NULL);
INSERT INTO quire_inherited VALUES('schema_migrations','["1","2","3"]',1);
