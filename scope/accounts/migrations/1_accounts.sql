-- SQLite and PostgreSQL run the same statements, so the only types are TEXT and BIGINT.
-- IDs and secrets are hexadecimal digits. Times are seconds since 1970.

-- Has exactly one row.
CREATE TABLE service (
    id BIGINT PRIMARY KEY CHECK (id = 1),
    -- A random number that each change replaces.
    revision BIGINT NOT NULL,
    url TEXT,
    process_secret TEXT
);
INSERT INTO service (id, revision) VALUES (1, 0);

CREATE TABLE tenants (
    id TEXT NOT NULL PRIMARY KEY,
    name TEXT NOT NULL UNIQUE,
    -- The revision of the last change to this tenant, its tokens or its invitations.
    revision BIGINT NOT NULL,
    created BIGINT NOT NULL,
    login_seed TEXT NOT NULL,
    hosts_max BIGINT NOT NULL,
    bytes_max BIGINT NOT NULL,
    browsers_max BIGINT NOT NULL,
    requests_per_second_max BIGINT NOT NULL
);

CREATE TABLE tokens (
    tenant TEXT NOT NULL REFERENCES tenants (id) ON DELETE CASCADE,
    id TEXT NOT NULL,
    -- Counts the tokens of a tenant, so that their order does not depend on clocks.
    number BIGINT NOT NULL,
    created BIGINT NOT NULL,
    -- Revoking a token deletes its secret.
    secret TEXT,
    revoked BIGINT,
    PRIMARY KEY (tenant, id)
);

CREATE TABLE invitations (
    tenant TEXT NOT NULL REFERENCES tenants (id) ON DELETE CASCADE,
    id TEXT NOT NULL,
    note TEXT NOT NULL,
    created BIGINT NOT NULL,
    expires BIGINT NOT NULL,
    revoked BIGINT,
    PRIMARY KEY (tenant, id)
);

CREATE TABLE processes (
    address TEXT NOT NULL PRIMARY KEY,
    -- A random number that the process replaces once a second.
    heartbeat BIGINT NOT NULL
);
