-- 1 for a token of `scope open`. The tokens of version 0.1.0 are for hosts.
ALTER TABLE tokens ADD COLUMN is_viewer BIGINT NOT NULL DEFAULT 0;

CREATE TABLE members (
    tenant TEXT NOT NULL REFERENCES tenants (id) ON DELETE CASCADE,
    -- An e-mail address, or `group:NAME`.
    member TEXT NOT NULL,
    -- The ID of all tokens that the member gets.
    id TEXT NOT NULL,
    PRIMARY KEY (tenant, member)
);

CREATE TABLE notify_targets (
    tenant TEXT NOT NULL REFERENCES tenants (id) ON DELETE CASCADE,
    id TEXT NOT NULL,
    url TEXT NOT NULL,
    with_warnings BIGINT NOT NULL,
    PRIMARY KEY (tenant, id)
);

-- The process that owns a tenant writes the next two tables. They have no revisions.
CREATE TABLE problems (
    tenant TEXT NOT NULL PRIMARY KEY REFERENCES tenants (id) ON DELETE CASCADE,
    -- JSON: the hosts, the open and the ended problems, and what each target knows.
    state TEXT NOT NULL,
    -- 1 if the owner must run the tenant even if no host connects.
    is_needed BIGINT NOT NULL
);

CREATE TABLE tenant_usage (
    tenant TEXT NOT NULL PRIMARY KEY REFERENCES tenants (id) ON DELETE CASCADE,
    measured BIGINT NOT NULL,
    hosts BIGINT NOT NULL,
    bytes BIGINT NOT NULL,
    browsers BIGINT NOT NULL,
    problems BIGINT NOT NULL
);
