CREATE TRIGGER IF NOT EXISTS ev_event_head BEFORE INSERT ON ev_event FOR EACH ROW
  IF NEW.seq > (SELECT head FROM ev_log WHERE id = NEW.log_id) THEN
    SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'events are append-only: raise ev_log.head first';
  END IF;

INSERT INTO ev_schema VALUES(2, 1) ON DUPLICATE KEY UPDATE version = version;
