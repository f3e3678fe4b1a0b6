CREATE TRIGGER IF NOT EXISTS ev_event_head BEFORE INSERT ON ev_event
  WHEN NEW.seq > (SELECT head FROM ev_log WHERE id = NEW.log_id)
  BEGIN SELECT RAISE(ABORT, 'events are append-only: raise ev_log.head first'); END;

INSERT INTO ev_schema VALUES(2, 1) ON CONFLICT DO NOTHING;
