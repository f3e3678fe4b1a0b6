-- The table of databases with lease reads, in format 1. Never change this file.
CREATE TABLE lease_reads(database INTEGER PRIMARY KEY);
INSERT INTO lease_reads VALUES(7);
