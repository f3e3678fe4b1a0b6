-- The table of foreign keys that were turned off, in format 1. Never change this file.
CREATE TABLE foreign_keys_off(database INTEGER, user TEXT, only_drops INTEGER, session INTEGER, expires INTEGER, PRIMARY KEY(database, user, only_drops, session));
INSERT INTO foreign_keys_off VALUES(7,'deploy',0,-4127730581942261193,1798635600);
INSERT INTO foreign_keys_off VALUES(7,'',1,0,1798635600);
INSERT INTO foreign_keys_off VALUES(9,'web',0,0,1798635600);
