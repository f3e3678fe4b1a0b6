CREATE TABLE event_positions(until INTEGER PRIMARY KEY, import INTEGER, database TEXT, kind TEXT, log TEXT, positions TEXT);
CREATE INDEX event_positions_log ON event_positions(import, database, kind, log);
INSERT INTO event_positions VALUES(88, 7, '', 'log', 'orders', '3-c06e9ad62843d1f0');
INSERT INTO event_positions VALUES(199, 0, 'shop', 'log', 'orders', '3-c06e9ad62843d1f0 4-132d65e62844ef18');
