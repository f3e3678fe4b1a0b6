-- The tables of foreign keys that were turned off, in format 2. Never change this file.
CREATE TABLE foreign_keys_off(database INTEGER, user TEXT, only_drops INTEGER, session INTEGER, expires INTEGER, PRIMARY KEY(database, user, only_drops, session));
INSERT INTO foreign_keys_off VALUES(7,'deploy',2,-4127730581942261193,1798635600);
CREATE TABLE foreign_keys_new_tables(database INTEGER, user TEXT, name INTEGER, session INTEGER, expires INTEGER, PRIMARY KEY(database, user, name));
INSERT INTO foreign_keys_new_tables VALUES(7,'deploy',2906639376857663333,0,1798635600);
