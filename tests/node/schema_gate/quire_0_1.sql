-- The gate's tables as Quire 0.1 made them, with two nodes and one update of an application.
CREATE TABLE schema(id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, version INTEGER NOT NULL,
    updated_at DATETIME NOT NULL, UNIQUE(version));
CREATE TABLE schema_modules(module TEXT PRIMARY KEY NOT NULL, version INTEGER NOT NULL);
CREATE TABLE schema_patches(digest TEXT PRIMARY KEY NOT NULL, run_at DATETIME NOT NULL);
CREATE TABLE config(
    id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL,
    key TEXT NOT NULL,
    value TEXT,
    UNIQUE(key)
);
CREATE TABLE nodes(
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
CREATE TABLE operations(
    id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL,
    uuid TEXT NOT NULL,
    node_id TEXT NOT NULL,
    type TEXT NOT NULL,
    UNIQUE(uuid),
    FOREIGN KEY(node_id) REFERENCES nodes(id) ON DELETE CASCADE
);
CREATE TABLE services(
    id INTEGER PRIMARY KEY,
    name TEXT NOT NULL,
    address TEXT NOT NULL,
    daemon_address TEXT NOT NULL,
    daemon_nonce TEXT NOT NULL,
    heartbeat DATETIME DEFAULT CURRENT_TIMESTAMP,
    UNIQUE(name),
    UNIQUE(address),
    UNIQUE(daemon_address)
);
CREATE TABLE tasks(
    id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL,
    uuid TEXT NOT NULL,
    node_id TEXT NOT NULL,
    query TEXT NOT NULL,
    schedule INTEGER NOT NULL,
    result TEXT NOT NULL,
    status INTEGER NOT NULL,
    UNIQUE(uuid),
    FOREIGN KEY(node_id) REFERENCES nodes(id) ON DELETE CASCADE
);
INSERT INTO schema(version, updated_at) VALUES (2, strftime('%s'));
CREATE TABLE node_levels(node_id INTEGER PRIMARY KEY REFERENCES nodes(id) ON DELETE CASCADE,
    modules TEXT NOT NULL, extensions TEXT);
INSERT INTO schema(version, updated_at) VALUES (3, strftime('%s'));
INSERT INTO schema_modules VALUES ('quire', 2), ('app', 1);
INSERT INTO nodes(id, name, address, schema, api_extensions) VALUES (1, 'n1', 'a1', 3, 1), (2, 'n2', 'a2', 3, 1);
