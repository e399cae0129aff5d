CREATE TABLE jobs(
  id TEXT PRIMARY KEY CHECK (id != ''),
  step TEXT NOT NULL CHECK (step != ''),
  data TEXT NOT NULL,
  attempts INTEGER NOT NULL CHECK (attempts > 0),
  backoff_ms INTEGER NOT NULL CHECK (backoff_ms >= 0),
  keep_ms INTEGER NOT NULL CHECK (keep_ms >= 0),
  state TEXT,                         -- waiting, ready, running, dead, done or canceled
  since INTEGER,                      -- when it entered this state
  attempt INTEGER NOT NULL DEFAULT 0, -- of the current step
  claims INTEGER NOT NULL DEFAULT 0,  -- the attempts of all steps
  request TEXT,                       -- of the last claim
  error TEXT
) STRICT;
CREATE INDEX jobs_by_state ON jobs(state, since);
