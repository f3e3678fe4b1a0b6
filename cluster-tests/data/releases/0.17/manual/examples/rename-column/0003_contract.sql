-- No program uses the old column any more.
DROP TRIGGER customer_insert;
DROP TRIGGER customer_name;
DROP TRIGGER customer_full_name;
ALTER TABLE customer DROP COLUMN name;
