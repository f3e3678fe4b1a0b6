CREATE TABLE supervised(database TEXT PRIMARY KEY, supervisor INTEGER, machine TEXT, since_ms INTEGER, alert TEXT);
INSERT INTO supervised VALUES('shop', -7, 'web-1', 1799530200000, NULL);
INSERT INTO supervised VALUES('blog', NULL, NULL, NULL, 'blog.db differs');
