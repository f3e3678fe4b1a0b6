INSERT INTO ev_log VALUES(8, 'dropped', 'dropped 8: trial', 0);
INSERT INTO ev_log VALUES(9, 'dropped numbers', 'trial', 5);
INSERT INTO ev_checkpoint VALUES('audit', '', 3, 8, 0, '3-c06e9ad62843d1f0', NULL);
CREATE TRIGGER ev_log_continue
  AFTER UPDATE OF head ON ev_log WHEN OLD.head = 0 AND NEW.head > 0 AND NEW.kind = 'log'
  BEGIN UPDATE ev_log SET head = head + coalesce((SELECT head FROM ev_log
    WHERE kind = 'dropped numbers' AND name = NEW.name), 0) WHERE id = NEW.id; END;
