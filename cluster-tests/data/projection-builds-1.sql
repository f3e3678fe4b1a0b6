-- Builds of a projection, format 1. An older build has passed event 1, and one of 0.16 has taken event 2.
INSERT INTO ev_log VALUES(1, 'stream', 'accounts', 2);
INSERT INTO ev_event VALUES(1, 1, NULL, 'credited', NULL, NULL, NULL, 0, 'application/json', '[]', '{}', x'31');
INSERT INTO ev_event VALUES(1, 2, NULL, 'credited', NULL, NULL, NULL, 0, 'application/json', '[]', '{}', x'32');
INSERT INTO ev_projection(name, log_id, events) VALUES('report', 1, 'ev_event');
INSERT INTO ev_checkpoint(name, part, position, scanned_to, state) VALUES
  ('projection:1:report', '', 0, 2, NULL),
  ('projection:mark:1:report', '', 0, 1, NULL),
  ('projection:passed:1:report', 'credited', 1, 0, NULL),
  ('projection:passed:1:report', 'deposited', 0, 0, NULL),
  ('projection:running:report', '0b6f5a1e-3c52-4d7b-9a41-6f1d2c8e7a90', 4, 10000, CAST('["deposited"]' AS BLOB)),
  ('projection:running:report', 'e2c9d4b7-81a6-4f3e-b5d0-97a3c1f6e248', 3, 10000, CAST('["credited","deposited"]' AS BLOB));
