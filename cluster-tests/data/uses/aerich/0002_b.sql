-- upgrade --
ALTER TABLE t RENAME COLUMN a TO b;
-- downgrade --
ALTER TABLE t RENAME COLUMN b TO a;
