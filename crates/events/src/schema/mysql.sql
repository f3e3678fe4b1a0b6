CREATE TABLE IF NOT EXISTS ev_log(
  id BIGINT AUTO_INCREMENT PRIMARY KEY, kind VARBINARY(32) NOT NULL, name VARBINARY(255) NOT NULL,
  head BIGINT NOT NULL DEFAULT 0, UNIQUE(kind, name)) ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_event(
  log_id BIGINT NOT NULL, seq BIGINT NOT NULL, event_id VARBINARY(255),
  type VARBINARY(255) NOT NULL, source_type VARBINARY(255), source_id VARBINARY(255),
  source_no BIGINT, created_at BIGINT NOT NULL, media_type VARBINARY(255) NOT NULL,
  tags LONGBLOB NOT NULL, meta LONGBLOB NOT NULL, payload LONGBLOB NOT NULL,
  PRIMARY KEY(log_id, seq), UNIQUE ev_event_id(log_id, event_id),
  KEY ev_event_type(log_id, type, seq), KEY ev_event_source(log_id, source_type, source_id, seq))
  ENGINE InnoDB;

CREATE TRIGGER IF NOT EXISTS ev_event_keep BEFORE DELETE ON ev_event FOR EACH ROW
  SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'events are append-only';

CREATE TRIGGER IF NOT EXISTS ev_event_same BEFORE UPDATE ON ev_event FOR EACH ROW
  SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'events are append-only';

CREATE TABLE IF NOT EXISTS ev_tag(
  log_id BIGINT NOT NULL, tag VARBINARY(255) NOT NULL, type VARBINARY(255) NOT NULL,
  seq BIGINT NOT NULL, PRIMARY KEY(log_id, tag, type, seq), KEY ev_tag_seq(log_id, tag, seq))
  ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_lease(
  name VARBINARY(255) PRIMARY KEY, owner VARBINARY(16), fence BIGINT NOT NULL DEFAULT 0,
  expires_at BIGINT NOT NULL DEFAULT 0) ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_checkpoint(
  name VARBINARY(255) NOT NULL, part VARBINARY(255) NOT NULL, position BIGINT NOT NULL DEFAULT 0,
  scanned_to BIGINT NOT NULL DEFAULT 0, locked BIGINT NOT NULL DEFAULT 0, failed BLOB,
  state LONGBLOB, PRIMARY KEY(name, part)) ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_projection(
  name VARBINARY(255) PRIMARY KEY, log_id BIGINT NOT NULL, events VARBINARY(255) NOT NULL,
  aggregate_type VARBINARY(255), can_rebuild BIGINT NOT NULL DEFAULT 0,
  generation BIGINT NOT NULL DEFAULT 1, building BIGINT NOT NULL DEFAULT 0,
  oldest BIGINT NOT NULL DEFAULT 1) ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_key(
  subject VARBINARY(255) PRIMARY KEY, secret VARBINARY(32) NOT NULL) ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_request(
  id VARBINARY(16) PRIMARY KEY, at BIGINT NOT NULL, answer LONGBLOB, KEY ev_request_at(at))
  ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_instance(
  app VARBINARY(255) NOT NULL, kind VARBINARY(32) NOT NULL, handler VARBINARY(255) NOT NULL,
  instance VARBINARY(255) NOT NULL, revision BIGINT NOT NULL, last_event_id VARBINARY(255),
  media_type VARBINARY(255), data LONGBLOB, PRIMARY KEY(app, kind, handler, instance))
  ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_queue(
  no BIGINT AUTO_INCREMENT PRIMARY KEY, app VARBINARY(255) NOT NULL,
  message_id VARBINARY(255) NOT NULL, revision BIGINT NOT NULL, failures BIGINT NOT NULL,
  next_at BIGINT NOT NULL, timeout_handler VARBINARY(255), timeout_instance VARBINARY(255),
  envelope LONGBLOB NOT NULL, UNIQUE(app, message_id), KEY ev_queue_next(app, next_at, no),
  KEY ev_queue_timeout(app, timeout_handler, timeout_instance)) ENGINE InnoDB;

CREATE TABLE IF NOT EXISTS ev_schema(
  version BIGINT PRIMARY KEY, readable_from BIGINT NOT NULL) ENGINE InnoDB;

INSERT INTO ev_schema VALUES(1, 1) ON DUPLICATE KEY UPDATE version = version;
