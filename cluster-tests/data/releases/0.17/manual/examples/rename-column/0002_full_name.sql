-- The new column next to the old one; each follows the other.
ALTER TABLE customer ADD COLUMN full_name TEXT;
UPDATE customer SET full_name = name;
CREATE TRIGGER customer_insert AFTER INSERT ON customer BEGIN
    UPDATE customer SET name = coalesce(new.name, new.full_name),
        full_name = coalesce(new.full_name, new.name) WHERE id = new.id;
END;
CREATE TRIGGER customer_name AFTER UPDATE OF name ON customer
WHEN new.name IS NOT old.name AND new.full_name IS old.full_name BEGIN
    UPDATE customer SET full_name = new.name WHERE id = new.id;
END;
CREATE TRIGGER customer_full_name AFTER UPDATE OF full_name ON customer
WHEN new.full_name IS NOT old.full_name AND new.name IS old.name BEGIN
    UPDATE customer SET name = new.full_name WHERE id = new.id;
END;
