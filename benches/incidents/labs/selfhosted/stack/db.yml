services:
  db:
    image: postgres:${TAG:-1}
    user: postgres
    stop_signal: SIGINT
    command:
      - bash
      - -ec
      - |
        export PGDATA=/data/pg
        if [ ! -d $$PGDATA ]; then
          initdb --no-sync --encoding UTF8 --locale C --username $$NAME --pwfile <(echo made-up)
          echo create database $$NAME | postgres --single postgres
          echo host all all all scram-sha-256 >>$$PGDATA/pg_hba.conf
        fi
        exec postgres -h 0.0.0.0
    healthcheck: {test: pg_isready -h 127.0.0.1 -U $$NAME, interval: 10s, timeout: 5s, retries: 5, start_period: 60s}
