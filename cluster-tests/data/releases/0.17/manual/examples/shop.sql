-- The sample database of the README and the tutorial: quire import shop examples/shop.sql
CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, price REAL NOT NULL);
INSERT INTO item VALUES (1, 'tea', 2.5), (2, 'honey', 6.5), (3, 'oats', 1.5);

CREATE TABLE sale(
    id INTEGER PRIMARY KEY,
    item INTEGER NOT NULL REFERENCES item,
    amount INTEGER NOT NULL CHECK (amount > 0)
);
INSERT INTO sale VALUES (1, 1, 4), (2, 2, 1), (3, 1, 2), (4, 3, 3);
