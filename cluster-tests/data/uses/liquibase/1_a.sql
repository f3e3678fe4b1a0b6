--liquibase formatted sql

--changeset ann:1 dbms:sqlite
CREATE TABLE t(a);
