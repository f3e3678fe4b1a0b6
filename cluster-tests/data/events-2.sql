PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE ev_log(
  id INTEGER PRIMARY KEY, kind TEXT NOT NULL, name TEXT NOT NULL, head INTEGER NOT NULL DEFAULT 0,
  UNIQUE(kind, name));
INSERT INTO ev_log VALUES(1,'log','orders',4);
CREATE TABLE ev_event(
  log_id INTEGER NOT NULL, seq INTEGER NOT NULL, event_id TEXT, type TEXT NOT NULL,
  source_type TEXT, source_id TEXT, source_no INTEGER, created_at INTEGER NOT NULL,
  media_type TEXT NOT NULL, tags TEXT NOT NULL, meta TEXT NOT NULL, payload BLOB NOT NULL,
  PRIMARY KEY(log_id, seq));
INSERT INTO ev_event VALUES(1,1,NULL,'ItemAdded','order','7',1,1798513935625000,'application/json','[]','{}',X'7b226974656d223a22746561222c2263656e7473223a3435307d');
INSERT INTO ev_event VALUES(1,2,NULL,'ItemAdded','order','7',2,1798513935690000,'application/json','[]','{}',X'7b226974656d223a22676f6c64222c2263656e7473223a2270726963656c657373227d');
INSERT INTO ev_event VALUES(1,3,NULL,'ItemAdded','order','7',3,1798513935766000,'application/json','[]','{}',X'7b226974656d223a22616972227d');
INSERT INTO ev_event VALUES(1,4,NULL,'ItemAdded','order','7',4,1798513935839000,'application/json','[]','{}',X'7b226974656d223a226d696c6b222c2263656e7473223a3132307d');
CREATE TABLE ev_tag(
  log_id INTEGER NOT NULL, tag TEXT NOT NULL, type TEXT NOT NULL, seq INTEGER NOT NULL,
  PRIMARY KEY(log_id, tag, type, seq)) WITHOUT ROWID;
CREATE TABLE ev_lease(
  name TEXT PRIMARY KEY, owner BLOB, fence INTEGER NOT NULL DEFAULT 0,
  expires_at INTEGER NOT NULL DEFAULT 0) WITHOUT ROWID;
INSERT INTO ev_lease VALUES('projection:1:2:order_summary',X'f9eb51f90dc99dfc55f4a6982210b19c',1798513936795001,0);
CREATE TABLE ev_checkpoint(
  name TEXT NOT NULL, part TEXT NOT NULL, position INTEGER NOT NULL DEFAULT 0,
  scanned_to INTEGER NOT NULL DEFAULT 0, locked INTEGER NOT NULL DEFAULT 0, failed TEXT,
  state BLOB, PRIMARY KEY(name, part));
INSERT INTO ev_checkpoint VALUES('projection:1:order_summary','',4,4,0,NULL,X'6e756c6c');
INSERT INTO ev_checkpoint(rowid,name,part,position,scanned_to,locked,failed,state) VALUES(3,'poison:parked:projection:1:order_summary','2',2,3,0,'event "ItemAdded" of version 1: invalid type: string "priceless", expected u32 at line 1 column 34',X'5b224974656d4164646564222c22222c315d');
INSERT INTO ev_checkpoint VALUES('poison:stopped:projection:1:order_summary','',3,2,1,'event "ItemAdded" of version 1: missing field `cents` at line 1 column 14',X'5b224974656d4164646564222c22222c315d');
INSERT INTO ev_checkpoint VALUES('poison:skipped:projection:0:order_summary','3',3,3,0,'a test order (event "ItemAdded" of version 1: missing field `cents` at line 1 column 14)',X'5b224974656d4164646564222c22222c315d');
INSERT INTO ev_checkpoint VALUES('projection requests','1',1,0,0,NULL,NULL);
CREATE TABLE ev_projection(
  name TEXT PRIMARY KEY, log_id INTEGER NOT NULL, events TEXT NOT NULL,
  aggregate_type TEXT, can_rebuild INTEGER NOT NULL DEFAULT 0,
  generation INTEGER NOT NULL DEFAULT 1, building INTEGER NOT NULL DEFAULT 0,
  oldest INTEGER NOT NULL DEFAULT 1);
INSERT INTO ev_projection VALUES('order_summary',1,'ev_event',NULL,1,1,0,1);
CREATE TABLE ev_key(subject TEXT PRIMARY KEY, secret BLOB NOT NULL) WITHOUT ROWID;
CREATE TABLE ev_request(
  id BLOB PRIMARY KEY, at INTEGER NOT NULL, answer BLOB);
CREATE TABLE ev_instance(
  app TEXT NOT NULL, kind TEXT NOT NULL, handler TEXT NOT NULL, instance TEXT NOT NULL,
  revision INTEGER NOT NULL, last_event_id TEXT, media_type TEXT, data BLOB,
  PRIMARY KEY(app, kind, handler, instance));
CREATE TABLE ev_queue(
  no INTEGER PRIMARY KEY, app TEXT NOT NULL, message_id TEXT NOT NULL, revision INTEGER NOT NULL,
  failures INTEGER NOT NULL, next_at INTEGER NOT NULL, timeout_handler TEXT, timeout_instance TEXT,
  envelope BLOB NOT NULL, UNIQUE(app, message_id));
CREATE TABLE ev_schema(version INTEGER PRIMARY KEY, readable_from INTEGER NOT NULL);
INSERT INTO ev_schema VALUES(1,1);
INSERT INTO ev_schema VALUES(2,1);
CREATE TABLE order_summary(
    generation INTEGER, id TEXT, items INTEGER NOT NULL, cents INTEGER NOT NULL,
    last_item TEXT NOT NULL, shipped INTEGER NOT NULL, position INTEGER NOT NULL,
    PRIMARY KEY(generation, id));
INSERT INTO order_summary VALUES(1,'7',2,570,'milk',0,4);
CREATE UNIQUE INDEX ev_event_id ON ev_event(log_id, event_id)
  WHERE event_id IS NOT NULL;
CREATE INDEX ev_event_type ON ev_event(log_id, type, seq);
CREATE INDEX ev_event_source ON ev_event(log_id, source_type, source_id, seq)
  WHERE source_type IS NOT NULL;
CREATE TRIGGER ev_event_keep BEFORE DELETE ON ev_event
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END;
CREATE TRIGGER ev_event_same BEFORE UPDATE ON ev_event
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END;
CREATE TRIGGER ev_event_new BEFORE INSERT ON ev_event
  WHEN EXISTS (SELECT 1 FROM ev_event WHERE log_id = NEW.log_id AND seq = NEW.seq)
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END;
CREATE INDEX ev_tag_seq ON ev_tag(log_id, tag, seq);
CREATE INDEX ev_request_at ON ev_request(at);
CREATE INDEX ev_queue_next ON ev_queue(app, next_at, no);
CREATE INDEX ev_queue_timeout ON ev_queue(app, timeout_handler, timeout_instance)
  WHERE timeout_handler IS NOT NULL;
CREATE TRIGGER ev_event_head BEFORE INSERT ON ev_event
  WHEN NEW.seq > (SELECT head FROM ev_log WHERE id = NEW.log_id)
  BEGIN SELECT RAISE(ABORT, 'events are append-only: raise ev_log.head first'); END;
CREATE INDEX order_summary_latest ON order_summary(generation, position);
COMMIT;
