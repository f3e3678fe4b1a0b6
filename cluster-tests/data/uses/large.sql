CREATE TABLE t(bytes);
INSERT INTO t SELECT randomblob(100000) FROM generate_series(1, 20);
INSERT INTO t SELECT randomblob(100000) FROM generate_series(1, 20);
INSERT INTO t SELECT randomblob(100000) FROM generate_series(1, 20);
INSERT INTO t SELECT randomblob(100000) FROM generate_series(1, 20);
INSERT INTO t SELECT randomblob(100000) FROM generate_series(1, 20);
