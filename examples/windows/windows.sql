-- Counts the records of topics by key and time window. Load it with `holdfast sql < windows.sql`, any number of times.
-- Readers use the views window_counts and window_rejects. The views window_build, window_batch and window_sweep are
-- procedures: an INSERT runs their trigger as one transaction, and is safe to repeat.

-- A generation is one count of a topic from its start. A topic has one that is live, and at most one that is building.
CREATE TABLE IF NOT EXISTS window_generations(
    id INTEGER PRIMARY KEY AUTOINCREMENT,
    topic TEXT NOT NULL,
    width INTEGER NOT NULL, -- in milliseconds, like all times
    state TEXT NOT NULL CHECK (state IN ('building', 'live', 'retired'))
) STRICT;
CREATE INDEX IF NOT EXISTS window_generations_by_topic ON window_generations(topic, state);

-- The generation contains exactly the records before `next`. A missing row means 0.
CREATE TABLE IF NOT EXISTS window_offsets(
    generation INTEGER, part INTEGER, next INTEGER NOT NULL, PRIMARY KEY (generation, part)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS window_rows(
    generation INTEGER, start INTEGER, key TEXT, count INTEGER NOT NULL, PRIMARY KEY (generation, start, key)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS window_errors(
    generation INTEGER, part INTEGER, offset INTEGER, reason TEXT NOT NULL, PRIMARY KEY (generation, part, offset)
) STRICT, WITHOUT ROWID;

CREATE VIEW IF NOT EXISTS window_counts AS
SELECT topic, start, width, key, count
FROM window_generations CROSS JOIN window_rows ON generation = id WHERE state = 'live';

CREATE VIEW IF NOT EXISTS window_rejects AS
SELECT topic, part, offset, reason
FROM window_generations CROSS JOIN window_errors ON generation = id WHERE state = 'live';

CREATE VIEW IF NOT EXISTS window_positions AS
SELECT topic, state, generation, width, part, next
FROM window_generations CROSS JOIN window_offsets ON generation = id WHERE state != 'retired';

-- Starts a generation, unless one of this width is already building.
CREATE VIEW IF NOT EXISTS window_build(topic, width) AS SELECT NULL, NULL WHERE 0;
CREATE TRIGGER IF NOT EXISTS window_build INSTEAD OF INSERT ON window_build BEGIN
    SELECT RAISE(ABORT, 'width must be a positive integer') WHERE typeof(new.width) != 'integer' OR new.width < 1;
    UPDATE window_generations SET state = 'retired'
    WHERE topic = new.topic AND state = 'building' AND width != new.width;
    INSERT INTO window_generations(topic, width, state) SELECT new.topic, new.width, 'building'
    WHERE NOT EXISTS (SELECT 1 FROM window_generations WHERE topic = new.topic AND state = 'building');
    INSERT INTO window_switch VALUES (new.topic);
END;

-- Replaces the live generation if the building one has reached it in every partition.
CREATE VIEW IF NOT EXISTS window_switch(topic) AS SELECT NULL WHERE 0;
CREATE TRIGGER IF NOT EXISTS window_switch INSTEAD OF INSERT ON window_switch BEGIN
    UPDATE window_generations SET state = 'live' WHERE topic = new.topic AND state = 'building' AND NOT EXISTS (
        SELECT 1 FROM window_generations AS live CROSS JOIN window_offsets AS goal ON goal.generation = live.id
        LEFT JOIN window_offsets AS own ON own.generation = window_generations.id AND own.part = goal.part
        WHERE live.topic = new.topic AND live.state = 'live' AND ifnull(own.next, 0) < goal.next);
    UPDATE window_generations SET state = 'retired' WHERE topic = new.topic AND state = 'live'
    AND id < (SELECT max(id) FROM window_generations WHERE topic = new.topic AND state = 'live');
END;

-- Adds all records of a partition from the offset `first` up to, but excluding, `next`. `records` is a JSON array of
-- [offset, time, key], or [offset, null, reason] for a record that cannot be counted.
-- The batch goes to every generation whose offset is in its range. A rebuild that has reached the live generation in
-- one partition therefore stays level with it there, and can finish while records keep arriving.
CREATE VIEW IF NOT EXISTS window_batch(topic, part, first, next, records) AS
SELECT NULL, NULL, NULL, NULL, NULL WHERE 0;
CREATE TRIGGER IF NOT EXISTS window_batch INSTEAD OF INSERT ON window_batch BEGIN
    SELECT RAISE(ABORT, 'part, first and next must be integers, and first must be less than next')
    WHERE typeof(new.part) || typeof(new.first) || typeof(new.next) != 'integerintegerinteger' OR new.first >= new.next;
    SELECT RAISE(ABORT, 'records must be an array of [offset, time, key] with offsets from first to next - 1')
    WHERE json_type(new.records) IS NOT 'array' OR EXISTS (
        SELECT 1 FROM json_each(new.records) WHERE type != 'array' OR typeof(value ->> 0) != 'integer'
        OR value ->> 0 NOT BETWEEN new.first AND new.next - 1
        OR typeof(value ->> 1) NOT IN ('integer', 'null') OR value ->> 1 < 0 OR typeof(value ->> 2) != 'text');

    INSERT INTO window_offsets SELECT id, new.part, 0 FROM window_generations
    WHERE topic = new.topic AND state != 'retired' ON CONFLICT DO NOTHING;
    SELECT RAISE(ABORT, 'the topic has no windows, or the batch starts after the stored offset') WHERE NOT EXISTS (
        SELECT 1 FROM window_positions WHERE topic = new.topic AND part = new.part AND next >= new.first);

    INSERT INTO window_rows
    SELECT generation, (value ->> 1) / width * width, value ->> 2, count(*)
    FROM window_positions CROSS JOIN json_each(new.records)
    WHERE topic = new.topic AND part = new.part AND next >= new.first
    AND value ->> 0 >= next AND value ->> 1 IS NOT NULL
    GROUP BY 1, 2, 3 ON CONFLICT DO UPDATE SET count = count + excluded.count;

    INSERT INTO window_errors
    SELECT generation, part, value ->> 0, value ->> 2 FROM window_positions CROSS JOIN json_each(new.records)
    WHERE topic = new.topic AND part = new.part AND next >= new.first AND value ->> 0 >= next AND value ->> 1 IS NULL;

    -- A copy of the offset, for the tools that monitor the lag of consumer groups.
    INSERT INTO hf_commands(words)
    SELECT json_array('HF.GROUP', 'COMMIT', 'windows.' || topic, topic, part, new.next) FROM window_positions
    WHERE topic = new.topic AND part = new.part AND state = 'live' AND next < new.next;

    UPDATE window_offsets SET next = new.next WHERE part = new.part AND next BETWEEN new.first AND new.next - 1
    AND generation IN (SELECT id FROM window_generations WHERE topic = new.topic AND state != 'retired');
    INSERT INTO window_switch VALUES (new.topic);
END;

-- Deletes up to `size` counts and rejects of a retired generation, and the generation with the last of them.
CREATE VIEW IF NOT EXISTS window_sweep(generation, size) AS SELECT NULL, NULL WHERE 0;
CREATE TRIGGER IF NOT EXISTS window_sweep INSTEAD OF INSERT ON window_sweep
WHEN (SELECT state FROM window_generations WHERE id = new.generation) = 'retired' BEGIN
    -- In simpler forms of these statements, SQLite uses only a prefix of the primary key and scans all its rows.
    DELETE FROM window_rows WHERE generation = new.generation AND (start, key) <= (
        SELECT +start, +key FROM (
            SELECT start, key FROM window_rows WHERE generation = new.generation ORDER BY 1, 2 LIMIT new.size
        ) ORDER BY 1 DESC, 2 DESC LIMIT 1);
    DELETE FROM window_errors WHERE generation = new.generation AND (part, offset) IN (
        SELECT +part, +offset FROM window_errors WHERE generation = new.generation LIMIT new.size);
    DELETE FROM window_offsets WHERE generation = new.generation;
    DELETE FROM window_generations WHERE id = new.generation
    AND NOT EXISTS (SELECT 1 FROM window_rows WHERE generation = new.generation)
    AND NOT EXISTS (SELECT 1 FROM window_errors WHERE generation = new.generation);
END;
