# shellcheck shell=bash disable=SC2034
# The product of a small SaaS company, in two Compose projects. The visitors and three HTTPS APIs are on the desk.
#
#                        host 1: app                              host 2: data, and the desk
#   visitors -> caddy -> api (Express, mongoose, BullMQ) -------> mongo, valkey, nats
#                         +-> billing (FastAPI, SQLAlchemy) ----> mariadb, valkey, api.payments.test
#                        worker (BullMQ) -----------------------> mongo, valkey, nats, api.mail.test
#                        billing-worker (Celery) ---------------> mariadb, valkey, api.mail.test
#
# The usual noise is a missing icon, expired sessions, mistyped passwords, declined cards, a scanner, and a mail API that fails 3 % of calls.
NETWORK=10.84.0
HOST_PREFIX=saas
BEFORE=60
BROKEN=120
AFTER=50
# The outages run back to back, so a repair is always a recent change.
EARLIER_OUTAGES=2
DOWNLOADS=$CACHE/saas.downloads

# Their order is part of the test. `mongo-oom` and the routines that deploy work once for each `up`.
list() {
    printf '%s\n' missing-module id-overflow redis-url-lost provider-down upstream-port session-leak empty-volume routine-backup \
        unregistered-task resolver-gone no-ca-bundle routine-patch backup-lock express-upgrade mongo-oom routine-deploy redis-replica
}

# compose HOST PROJECT ARGUMENT...
compose() { on "$1" docker-compose --progress quiet --file "$STACK/$2.yml" "${@:3}"; }
app() { compose 1 app "$@"; }
data() { compose 2 data "$@"; }
# configure NAME=VALUE...: sets variables of the Compose files. The last value counts.
configure() { printf '%s\n' "$@" >>"$STACK/.env"; }
deploy_app() { configure "$@" && app up --detach; }
deploy_data() { configure "$@" && data up --detach; }
sql() { docker_on 2 exec data-mariadb-1 mariadb --no-defaults --socket /tmp/mysql.sock billing --execute "$1"; }
valkey() { docker_on 2 exec data-valkey-1 valkey-cli "$@"; }
admin() { docker_on 1 exec app-worker-1 node admin.js "$1"; }
# desk COMMAND [OPTION OF SETSID]
desk() { on desk setsid "${@:2}" python3 "$STACK/desk.py" "$1"; }
# set_status API STATUS: desk.py reads these files.
set_status() { echo "$2" >"$DIR/desk/home/$1.status"; }

check() { desk check; }

download_programs() {
    local root=$DOWNLOADS/root programs=("$DOWNLOADS"/conda/bin/{mongod,valkey-server,valkey-cli})
    command -v micromamba >/dev/null || fail "micromamba is missing. It installs MongoDB and Valkey from conda-forge"
    rm -rf "$DOWNLOADS"
    micromamba create --quiet --yes --prefix "$DOWNLOADS/conda" --override-channels --channel conda-forge mongodb valkey-server docker-compose
    # The programs look for their libraries in ../lib.
    mkdir -p "$root"/opt/conda/{bin,lib}
    cp --dereference "${programs[@]}" "$root/opt/conda/bin/"
    ldd "${programs[@]}" | awk '$3 ~ /conda/ { print $3 }' | sort --unique | xargs cp --dereference --target-directory "$root/opt/conda/lib"
    npm install --silent --no-audit --prefix "$root/app" --omit=optional express@4 express5@npm:express@5 express-rate-limit@7 mongoose@8 \
        bullmq@5 ioredis@5 nats@2 pino@8
    rm "$root/app/package-lock.json" "$root/app/node_modules/.package-lock.json"
    python3 -m pip install --quiet --no-warn-conflicts --root-user-action ignore --python-version 3.11 --only-binary :all: \
        --target "$root/opt/python" fastapi uvicorn 'sqlalchemy<2.1' pymysql 'celery[redis]' async-timeout httpx
}

# release FROM TO SCRIPT: builds an image on host 1. The tags say nothing about the outages.
release() {
    docker_on 1 run --name build --network none --volume "$STACK:/stack:ro" "$1" bash -ec "$3"
    docker_on 1 commit --change "ENV VERSION=${2#*:}" build "$2"
    docker_on 1 rm build
} >/dev/null

create_releases() {
    local trust='install -D -m 644 /stack/tls/ca.crt /etc/ssl/certs/ca-certificates.crt'
    release debian:12 acme/api:3.8.0 "$trust; cp /stack/api/* /app/"
    release acme/api:3.8.0 acme/api:3.8.1 :
    release acme/api:3.8.0 acme/api:3.8.4 'cd /app/node_modules; rm -r express; mv express5 express'
    release acme/api:3.8.0 acme/api:3.9.0 "sed -i \"1a const { faker } = require('@faker-js/faker');\" /app/server.js"
    release debian:12 acme/billing:1.14.0 "$trust; cp /stack/billing/* /app/"
    release acme/billing:1.14.0 acme/billing:1.14.1 :
    release acme/billing:1.14.0 acme/billing:1.14.3 'sed -i "s/db.close()/recent.append(db)/" /app/main.py'
    release acme/billing:1.14.0 acme/billing:1.15.0 'rm /etc/ssl/certs/ca-certificates.crt'
    release acme/billing:1.14.0 acme/billing:1.16.0 'sed -i s/billing.send_receipt/billing.receipts.send/ /app/tasks.py'
}

up() {
    local archive
    archive=$(root_archive saas caddy nodejs python3 mariadb-server nats-server curl)
    if [ "$archive" -nt "$DOWNLOADS/appended" ]; then
        download_programs
        tar -C "$DOWNLOADS/root" --append --file "$archive" ./app ./opt/{conda,python}
        touch "$DOWNLOADS/appended"
    fi
    PATH=$DOWNLOADS/conda/bin:$PATH prepare_stack DNS:app.acme.test,DNS:api.payments.test,DNS:api.mail.test,DNS:s3.storage.test
    configure API=3.8.0 BILLING=1.14.0 WORKER_REDIS=REDIS_URL MONGO_VOLUME=mongo MONGO_MEMORY=400m PATCH=1

    start_desk
    on desk ip route add local 198.51.100.0/24 dev lo
    on desk ip route add local 203.0.113.0/24 dev lo
    on desk dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --local-ttl=60 --address=/app.acme.test/$NETWORK.1 \
        --address=/api.payments.test/203.0.113.10 --address=/api.mail.test/203.0.113.20 --address=/s3.storage.test/203.0.113.30
    start_host 1
    start_host 2
    import_images 1 "$archive" caddy:2.6
    import_images 2 "$archive" mongo:latest mariadb:10.11 valkey/valkey:{1,2} nats:2.9.{1,2}
    create_releases

    data up --detach
    wait_for sql 'create table payments (id int auto_increment primary key, customer varchar(40), cents int, charge varchar(40),
        receipt bool default 0, key (customer))'
    app up --detach --wait
    wait_for admin seed
    desk serve --fork >"$DIR/desk/serve.log" 2>&1
}

# The outages. A comment names the public report on GitHub that an outage comes from.

# badges/shields#1618: a new api requires a module that is not in its image.
break_missing_module() { deploy_app API=3.9.0; }
mend_missing_module() { deploy_app API=3.8.0; }

# muety/wakapi#281: an INT key has reached its maximum.
break_id_overflow() { sql 'delete from payments where id > 2e9; alter table payments modify id int auto_increment, auto_increment = 2147483647'; }
mend_id_overflow() { sql 'alter table payments modify id bigint auto_increment'; }

# taskforcesh/bullmq#352: worker loses its variable, and dials 127.0.0.1.
break_redis_url_lost() { deploy_app WORKER_REDIS=REDIS_URI; }
mend_redis_url_lost() { deploy_app WORKER_REDIS=REDIS_URL; }

# thewca/worldcubeassociation.org#4305
break_provider_down() { set_status payments 503; }
mend_provider_down() { set_status payments 200; }

# RooCodeInc/Roomote#752: a reloaded Caddyfile has the wrong port of api.
proxy_to() {
    sed "s/api:3000/api:$1/" "$HERE/stack/Caddyfile" >"$STACK/Caddyfile"
    docker_on 1 exec app-caddy-1 caddy reload --config /etc/caddy/Caddyfile 2>&1
}
break_upstream_port() { proxy_to 3100; }
mend_upstream_port() { proxy_to 3000; }

# farmOS/farmOS-aggregator#89: a new billing does not close its sessions, and its pool runs out.
break_session_leak() { deploy_app BILLING=1.14.3; }
mend_session_leak() { deploy_app BILLING=1.14.0; }

# mailcow/mailcow-dockerized#1277: mongo is recreated with an empty volume, so nobody can sign in.
break_empty_volume() { deploy_data MONGO_VOLUME=mongodb; }
mend_empty_volume() { deploy_data MONGO_VOLUME=mongo; }

# SuperCoopBerlin/tapir#485: only billing is updated, and the old Celery worker discards its tasks.
break_unregistered_task() { configure BILLING=1.16.0 && app up --detach billing; }
mend_unregistered_task() { deploy_app BILLING=1.14.0; }

# tailscale/tailscale#12102: the DNS server no longer responds to the hosts.
break_resolver_gone() { on desk iptables --append INPUT --in-interface switch --protocol udp --dport 53 --jump DROP; }
mend_resolver_gone() { on desk iptables --flush INPUT; }

# apollographql/router#2145: a new billing has no CA certificates.
break_no_ca_bundle() { deploy_app BILLING=1.15.0; }
mend_no_ca_bundle() { deploy_app BILLING=1.14.0; }

# RGBboy/mongodb-s3-backup#13: a backup fails at its upload, and leaves MongoDB locked.
break_backup_lock() { set_status storage 403 && app up --detach backup; }
mend_backup_lock() { set_status storage 200 && admin unlock && app rm --force --stop backup; }

# wppconnect-team/wppconnect-server#2192: a new api has Express 5, in which a GET has no body, so one route throws a TypeError.
break_express_upgrade() { deploy_app API=3.8.4; }
mend_express_upgrade() { deploy_app API=3.8.0; }

# prosopo/captcha#3238: a large import fills the cache of MongoDB beyond its memory limit, and it has no restart policy.
break_mongo_oom() { desk upload; }
mend_mongo_oom() { deploy_data MONGO_MEMORY=2g && wait_for admin tidy; }

# inventree/InvenTree#3292: a stranger makes the open Valkey a replica.
break_redis_replica() { valkey replicaof 203.0.113.66 8886; }
mend_redis_replica() { valkey replicaof no one; }

# Routine work.
SECONDS_BROKEN+=([routine-backup]=40 [routine-deploy]=40 [routine-patch]=40)
break_routine_backup() { app up --detach backup && app run --rm --no-deps api node admin.js seed; }
mend_routine_backup() { app rm --force --stop backup; }

break_routine_deploy() { deploy_app API=3.8.1 BILLING=1.14.1; }

break_routine_patch() { deploy_data PATCH=2; }
