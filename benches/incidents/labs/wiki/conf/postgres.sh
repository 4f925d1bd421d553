#!/bin/sh
# The entry point of the image postgres. It writes the access rules on each start.
set -e
[ -d "$PGDATA" ] || initdb --no-sync --username postgres --auth trust --encoding UTF8
{
    echo 'local all all trust'
    echo 'host all all samenet md5'
    # The later image has lost the rule for other hosts.
    [ "$VERSION" = 15.1 ] || echo 'host all all all md5'
} >"$PGDATA/pg_hba.conf"
exec postgres -h 0.0.0.0 -k /tmp -c jit=off -c max_connections=20 -c password_encryption=md5
