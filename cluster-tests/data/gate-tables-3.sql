-- The gate's tables in format 3: two nodes that know marks, and one compatible update.
CREATE TABLE quire_schema(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, version INTEGER NOT NULL, updated_at DATETIME NOT NULL, UNIQUE(version));
INSERT INTO quire_schema VALUES(1,2,1798882779);
INSERT INTO quire_schema VALUES(2,3,1798882779);
INSERT INTO quire_schema VALUES(3,4,1798882779);
CREATE TABLE quire_schema_modules(module TEXT PRIMARY KEY NOT NULL, version INTEGER NOT NULL);
INSERT INTO quire_schema_modules VALUES('app',2);
INSERT INTO quire_schema_modules VALUES('quire',2);
CREATE TABLE quire_schema_patches(digest TEXT PRIMARY KEY NOT NULL, run_at DATETIME NOT NULL);
CREATE TABLE quire_schema_digests(module TEXT NOT NULL, version INTEGER NOT NULL, digest TEXT NOT NULL, PRIMARY KEY(module, version));
INSERT INTO quire_schema_digests VALUES('app:compatible',2,'02b18a8d06cb706366a6c3d78f2b5e05');
INSERT INTO quire_schema_digests VALUES('quire',1,'b0ecca7624abaa8ab0a9f61be9c250d9');
INSERT INTO quire_schema_digests VALUES('quire',2,'7ec7589733608335d01fdc01df0d1f79');
INSERT INTO quire_schema_digests VALUES('app',1,'1b2c60322505c80596247df0cabf8ffc');
INSERT INTO quire_schema_digests VALUES('app',2,'02b18a8d06cb706366a6c3d78f2b5e05');
CREATE TABLE quire_config(
    id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL,
    key TEXT NOT NULL,
    value TEXT,
    UNIQUE(key)
);
CREATE TABLE quire_nodes(
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL,
    description TEXT DEFAULT '',
    address TEXT NOT NULL,
    schema INTEGER NOT NULL,
    api_extensions INTEGER NOT NULL,
    heartbeat DATETIME DEFAULT CURRENT_TIMESTAMP,
    pending INTEGER NOT NULL DEFAULT 0,
    UNIQUE(name),
    UNIQUE(address)
);
INSERT INTO quire_nodes VALUES(1,'node-1','','127.0.0.1:9001',4,1,'2027-01-02 09:39:42',0);
INSERT INTO quire_nodes VALUES(2,'node-2','','127.0.0.1:9002',4,1,'2027-01-02 09:39:42',0);
CREATE TABLE app_1(x);
INSERT INTO app_1 VALUES(1);
CREATE TABLE app_2(x);
INSERT INTO app_2 VALUES(2);
CREATE TABLE quire_node_levels(node_id INTEGER PRIMARY KEY REFERENCES quire_nodes(id) ON DELETE CASCADE, modules TEXT NOT NULL, extensions TEXT);
INSERT INTO quire_node_levels VALUES(1,'{"app":2,"quire":2}','["base"]');
INSERT INTO quire_node_levels VALUES(2,'{"app":2,"quire":2}','["base"]');
CREATE TABLE quire_publications(node_id INTEGER PRIMARY KEY REFERENCES quire_nodes(id) ON DELETE CASCADE, database_id INTEGER NOT NULL, address TEXT NOT NULL);
INSERT INTO quire_publications VALUES(1,0,'127.0.0.1:9001');
INSERT INTO quire_publications VALUES(2,0,'127.0.0.1:9002');
CREATE VIEW nodes AS SELECT * FROM quire_nodes;
CREATE TRIGGER quire_nodes_insert INSTEAD OF INSERT ON nodes BEGIN INSERT INTO "quire_nodes" VALUES (new.id, new.name, coalesce(new.description, ''), new.address, new.schema, new.api_extensions, coalesce(new.heartbeat, CURRENT_TIMESTAMP), coalesce(new.pending, 0)); END;
CREATE TRIGGER quire_nodes_update INSTEAD OF UPDATE ON nodes BEGIN UPDATE "quire_nodes" SET id = new.id, name = new.name, description = new.description, address = new.address, schema = new.schema, api_extensions = new.api_extensions, heartbeat = new.heartbeat, pending = new.pending WHERE id = old.id; END;
CREATE TRIGGER quire_nodes_delete INSTEAD OF DELETE ON nodes BEGIN DELETE FROM "quire_nodes" WHERE id = old.id; END;
CREATE TRIGGER quire_nodes_republished AFTER UPDATE OF schema, api_extensions, pending ON quire_nodes BEGIN DELETE FROM quire_publications WHERE node_id = old.id; END;
