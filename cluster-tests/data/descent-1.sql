-- The tables in _quire that say where a cluster comes from, as 0.18 stores them.
CREATE TABLE copied(noticed INTEGER);
INSERT INTO copied VALUES(1799129600);
CREATE TABLE replaced_clusters(cluster TEXT UNIQUE);
INSERT INTO replaced_clusters VALUES('3af0bf3e3249e19a');
