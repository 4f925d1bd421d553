#!/usr/bin/env bash
# Records the captures of this folder again: record.sh [NAME...]. Real clients send known requests to real servers, in a network namespace.
# Needs root, tcpdump, and the programs below. Debian has all but mongod (conda-forge) and @grpc/grpc-js (npm; set NODE_PATH).
set -euo pipefail
cd "$(dirname "$0")"
[ -n "${IS_INSIDE:-}" ] || IS_INSIDE=1 exec unshare --net --uts --mount --pid --fork --mount-proc "./$(basename "$0")" "$@"

PATH=$PATH:/usr/sbin:$(echo /usr/lib/postgresql/*/bin | tr ' ' :)
hostname test
ip link set lo up
mount -t tmpfs run /run
cp clients.py grpc.js /run/

as_nobody() { setpriv --reuid nobody --regid nogroup --clear-groups env -C /run "$@"; }

# capture NAME PORT COMMAND...: waits for the server, and records the command.
capture() {
    until ss -ltnH "sport $2" | grep -q .; do sleep 0.1; done
    tcpdump -i lo --immediate-mode -U -B 65536 -Z root -w "$1.pcap" "tcp port $2" 2>/run/tcpdump &
    local tcpdump=$!
    until grep -qs listening /run/tcpdump; do sleep 0.1; done
    "${@:3}" >/dev/null
    sleep 1
    kill $tcpdump
    wait $tcpdump
    rm /run/tcpdump
}

client() { /usr/bin/python3 /run/clients.py "$@"; }

record_grpcio() {
    client grpc-server &
    capture grpcio 5001 client grpc 5001
}

record_grpc_js() {
    node /run/grpc.js server &
    capture grpc-js 5002 node /run/grpc.js
}

record_etcd() {
    etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 2>/dev/null &
    until ETCDCTL_API=3 etcdctl put key value >/dev/null 2>&1; do sleep 0.1; done
    capture etcd 2379 client etcd
}

record_nginx() {
    echo '<?php if (isset($_GET["warn"])) error_log("careful"); http_response_code((int) $_GET["status"]); echo "text";' >/run/page.php
    printf '[global]\nerror_log=/dev/null\n[www]\nuser=nobody\ngroup=nogroup\nlisten=127.0.0.1:9000\npm=static\npm.max_children=2' >/run/fpm.conf
    /usr/sbin/php-fpm* --nodaemonize --fpm-config /run/fpm.conf &
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days 1 -keyout /run/key -out /run/crt 2>/dev/null
    echo 'daemon off; pid /run/pid; user root; events {} http { access_log off; ssl_protocols TLSv1.3;
        server { listen 80; listen 81 http2; listen 443 ssl; ssl_certificate /run/crt; ssl_certificate_key /run/key;
            location / { include /etc/nginx/fastcgi_params; fastcgi_param SCRIPT_FILENAME /run/page.php; fastcgi_pass 127.0.0.1:9000; } } }' \
        >/run/nginx.conf
    nginx -e /dev/null -c /run/nginx.conf &
    until curl -sf 'localhost/?status=200' >/dev/null; do sleep 0.1; done
    capture php-fpm 9000 curl -s 'http://127.0.0.1/?status={200,404,500,503}&{warn,quiet}'
    capture nginx-http2 81 nghttp 'http://127.0.0.1:81/?status='{200,201,404,500,503}
    capture expired-certificate 443 sh -c '! faketime -f +2d curl -4s --cacert /run/crt https://localhost/'
}

record_postgres() {
    install -d -o nobody /run/pg
    echo right >/run/password
    as_nobody initdb --no-sync --no-locale -U shop -A scram-sha-256 --pwfile /run/password /run/pg/data >/dev/null
    as_nobody postgres -D /run/pg/data -h 127.0.0.1 -k /run/pg 2>/dev/null &
    until pg_isready -qh 127.0.0.1 -U shop; do sleep 0.1; done
    capture postgres 5432 sh -c '
        psql postgres://shop:right@127.0.0.1/postgres -c "create table t (id int primary key)" -c "insert into t values (1)" \
            -c "insert into t values (1)" -c "select missing from t" -c "select * from t" 2>&1
        ! psql postgres://shop:wrong@127.0.0.1/postgres 2>&1'
}

record_mariadb() {
    install -d -o nobody /run/my
    as_nobody mariadbd --no-defaults -h /run/my --socket /run/my/socket --skip-grant-tables --skip-innodb --default-storage-engine=memory \
        2>/dev/null &
    capture mariadb 3306 sh -c 'echo "create database d; create table d.t (id int primary key); insert into d.t values (1);
        insert into d.t values (1); select missing from d.t; select * from d.t;" | mariadb --no-defaults -f -h 127.0.0.1 2>&1'
}

record_redis() {
    (exec -a redis-server redis-check-rdb --save '' >/dev/null) &
    capture redis 6379 sh -c 'for command in "set a 1" "config set maxmemory 1" "set a 2" "lpop a" "auth user wrong"; do
        redis-cli $command; done'
}

record_mongodb() {
    mkdir /run/mongo
    mongod --dbpath /run/mongo --auth --nounixsocket >/dev/null &
    capture mongodb 27017 client mongodb
}

record_memcached() {
    memcached -u nobody -l 127.0.0.1 &
    capture memcached 11211 client memcached
}

chmod 777 /run
for name in ${*:-$(compgen -A function record_ | sed s/record_//)}; do "record_${name//-/_}"; done
