CREATE OR REPLACE FUNCTION ev_head() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT
  AS $$BEGIN
    IF NEW.seq > (SELECT head FROM ev_log WHERE id = NEW.log_id) THEN
      RAISE 'events are append-only: raise ev_log.head first';
    END IF;
    RETURN NEW;
  END$$;

CREATE OR REPLACE TRIGGER ev_event_head BEFORE INSERT ON ev_event FOR EACH ROW
  EXECUTE FUNCTION ev_head();

INSERT INTO ev_schema VALUES(2, 1) ON CONFLICT DO NOTHING;
