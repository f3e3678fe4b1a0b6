-- A vector index in format 1. Never change this file.
CREATE TABLE movie(year, v F32_BLOB(2));
CREATE INDEX angle ON movie(v) WHERE CASE WHEN (1) AND CASE typeof(v) WHEN 'text' THEN length(v) - length(replace(v, ',', '')) + 1 ELSE 2 + (length(v) - 8) * 8 / 32 END <> 2 THEN json_extract('0', 'vector index(insert): dimensions are different: ' || CASE typeof(v) WHEN 'text' THEN length(v) - length(replace(v, ',', '')) + 1 ELSE 2 + (length(v) - 8) * 8 / 32 END || ' != 2') END = 'libsql_vector_idx 1 cos';
INSERT INTO movie VALUES(1990,X'000000000000803F');
INSERT INTO movie VALUES(2000,X'0000803F00000000');
