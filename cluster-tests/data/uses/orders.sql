CREATE TABLE orders(id INTEGER PRIMARY KEY, customer INTEGER);
CREATE INDEX by_customer ON orders(customer);
