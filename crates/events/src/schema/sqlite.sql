CREATE TABLE IF NOT EXISTS ev_log(
  id INTEGER PRIMARY KEY, kind TEXT NOT NULL, name TEXT NOT NULL, head INTEGER NOT NULL DEFAULT 0,
  UNIQUE(kind, name));

CREATE TABLE IF NOT EXISTS ev_event(
  log_id INTEGER NOT NULL, seq INTEGER NOT NULL, event_id TEXT, type TEXT NOT NULL,
  source_type TEXT, source_id TEXT, source_no INTEGER, created_at INTEGER NOT NULL,
  media_type TEXT NOT NULL, tags TEXT NOT NULL, meta TEXT NOT NULL, payload BLOB NOT NULL,
  PRIMARY KEY(log_id, seq));

CREATE UNIQUE INDEX IF NOT EXISTS ev_event_id ON ev_event(log_id, event_id)
  WHERE event_id IS NOT NULL;

CREATE INDEX IF NOT EXISTS ev_event_type ON ev_event(log_id, type, seq);

CREATE INDEX IF NOT EXISTS ev_event_source ON ev_event(log_id, source_type, source_id, seq)
  WHERE source_type IS NOT NULL;

CREATE TRIGGER IF NOT EXISTS ev_event_keep BEFORE DELETE ON ev_event
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END;

CREATE TRIGGER IF NOT EXISTS ev_event_same BEFORE UPDATE ON ev_event
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END;

CREATE TRIGGER IF NOT EXISTS ev_event_new BEFORE INSERT ON ev_event
  WHEN EXISTS (SELECT 1 FROM ev_event WHERE log_id = NEW.log_id AND seq = NEW.seq)
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END;

CREATE TABLE IF NOT EXISTS ev_tag(
  log_id INTEGER NOT NULL, tag TEXT NOT NULL, type TEXT NOT NULL, seq INTEGER NOT NULL,
  PRIMARY KEY(log_id, tag, type, seq)) WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS ev_tag_seq ON ev_tag(log_id, tag, seq);

CREATE TABLE IF NOT EXISTS ev_lease(
  name TEXT PRIMARY KEY, owner BLOB, fence INTEGER NOT NULL DEFAULT 0,
  expires_at INTEGER NOT NULL DEFAULT 0) WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS ev_checkpoint(
  name TEXT NOT NULL, part TEXT NOT NULL, position INTEGER NOT NULL DEFAULT 0,
  scanned_to INTEGER NOT NULL DEFAULT 0, locked INTEGER NOT NULL DEFAULT 0, failed TEXT,
  state BLOB, PRIMARY KEY(name, part));

CREATE TABLE IF NOT EXISTS ev_projection(
  name TEXT PRIMARY KEY, log_id INTEGER NOT NULL, events TEXT NOT NULL,
  aggregate_type TEXT, can_rebuild INTEGER NOT NULL DEFAULT 0,
  generation INTEGER NOT NULL DEFAULT 1, building INTEGER NOT NULL DEFAULT 0,
  oldest INTEGER NOT NULL DEFAULT 1);

CREATE TABLE IF NOT EXISTS ev_key(subject TEXT PRIMARY KEY, secret BLOB NOT NULL) WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS ev_request(
  id BLOB PRIMARY KEY, at INTEGER NOT NULL, answer BLOB);

CREATE INDEX IF NOT EXISTS ev_request_at ON ev_request(at);

CREATE TABLE IF NOT EXISTS ev_instance(
  app TEXT NOT NULL, kind TEXT NOT NULL, handler TEXT NOT NULL, instance TEXT NOT NULL,
  revision INTEGER NOT NULL, last_event_id TEXT, media_type TEXT, data BLOB,
  PRIMARY KEY(app, kind, handler, instance));

CREATE TABLE IF NOT EXISTS ev_queue(
  no INTEGER PRIMARY KEY, app TEXT NOT NULL, message_id TEXT NOT NULL, revision INTEGER NOT NULL,
  failures INTEGER NOT NULL, next_at INTEGER NOT NULL, timeout_handler TEXT, timeout_instance TEXT,
  envelope BLOB NOT NULL, UNIQUE(app, message_id));

CREATE INDEX IF NOT EXISTS ev_queue_next ON ev_queue(app, next_at, no);

CREATE INDEX IF NOT EXISTS ev_queue_timeout ON ev_queue(app, timeout_handler, timeout_instance)
  WHERE timeout_handler IS NOT NULL;

CREATE TABLE IF NOT EXISTS ev_schema(version INTEGER PRIMARY KEY, readable_from INTEGER NOT NULL);

INSERT INTO ev_schema VALUES(1, 1) ON CONFLICT DO NOTHING;
