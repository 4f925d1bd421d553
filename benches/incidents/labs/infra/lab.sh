# shellcheck shell=bash disable=SC2034
# Back-end servers from Debian's packages. Only the glue in app.py is ours. The programs with * run outside of containers.
#
#   client -> infra1: nginx* -> gateway -> Redis (primary, replica on infra2, Sentinel), rsyslog (TCP)
#                               gateway -gRPC-> orders x2 -gRPC-> infra2: stock -gRPC-> etcd x3 (one on infra1)
#                               orders -> infra2: RabbitMQ -> worker -> PostgreSQL* <- orders
#   Prometheus (infra1) scrapes gateway, etcd and an exporter.

NETWORK=10.61.0
HOST_PREFIX=infra
HOST1=$NETWORK.1
HOST2=$NETWORK.2
ROOT=$CACHE/infra.root
# The cgroup that stock shares with a noisy neighbour.
SMALL=$CGROUP/small

check() { tail -n 12 "$DIR/client.log" | check_requests; }

# One file system for all images and for nginx. The packages are only unpacked, which is much faster than installing them.
unpack() {
    local package downloads=$CACHE/infra.packages
    [ ! -e "$ROOT.tar" ] || return 0
    mkdir -p "$downloads/partial" "$ROOT"
    : >"$downloads/status"
    apt-get --quiet=2 --yes --download-only --no-install-recommends -o Debug::NoLocking=1 -o Dir::State::status="$downloads/status" \
        -o Dir::Cache::archives="$downloads" -o Dir::Cache::pkgcache= install \
        base-files bash dash coreutils sed grep mawk findutils hostname libc-bin netbase procps etcd-server etcd-client rabbitmq-server \
        prometheus redis-server nginx rsyslog python3-{grpcio,etcd3,pika,redis,psycopg2}
    for package in "$downloads"/*.deb; do dpkg --extract "$package" "$ROOT"; done
    rm -rf "$downloads" "$ROOT"/usr/share/{doc,man,locale} "$ROOT/usr/bin/promtool"
    echo 'root:x:0:0::/tmp:/bin/sh' >"$ROOT/etc/passwd"
    ln --symbolic --force mawk "$ROOT/usr/bin/awk"
    # This compiles the modules once.
    chroot "$ROOT" /usr/bin/env -u PYTHONDONTWRITEBYTECODE /usr/bin/python3 -c \
        'import grpc, etcd3, pika, psycopg2, redis.sentinel, http.server, logging.handlers, urllib.request'
    tar -C "$ROOT" -cf "$ROOT.tar" .
}

# server HOST PROJECT SERVICE NUMBER ARGUMENT...
server() {
    local network=(--network lab --network-alias "$3")
    [ "$2" != cache ] || network=(--network host)
    service "${@:1:4}" "${network[@]}" --restart unless-stopped --volume "$DIR/conf:/conf:ro" "${@:5}"
}

# app HOST SERVICE NUMBER VERSION OPTION...
app() { server "$1" shop "$2" "$3" "${@:5}" "shop/$2:$4" python3 /conf/app.py "$2"; }
orders() { app 1 orders "$1" 1.0 --env BROKER=$HOST2; }
stock() { app 2 stock 1 "$1" --publish 50051:50051 --memory 128m --memory-swap 128m --cgroup-parent "/$SMALL"; }
exporter() { app 2 exporter 1 1.0 --publish 9100:9100; }
worker() { app 2 worker 1 1.0 --env BROKER=rabbitmq; }

# etcd HOST NUMBER PORT
etcd() {
    server "$1" store "etcd$2" 1 --publish "$3:2379" --publish "$(($3 + 1)):2380" --volume "/run/etcd$2:/data" etcd:3.4 \
        etcd --name "etcd$2" --data-dir /data --quota-backend-bytes 16000000 --heartbeat-interval 250 --election-timeout 2500 \
        --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$NETWORK.$1:$3" \
        --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$NETWORK.$1:$(($3 + 1))" \
        --initial-cluster "etcd1=http://$HOST1:2380,etcd2=http://$HOST2:2380,etcd3=http://$HOST2:22380"
}

# in_unit NAME COMMAND...: runs a command in the cgroup that systemd would give it, unless NO_UNITS is set.
in_unit() (
    for root in /sys/fs/cgroup{,/unified,/systemd}; do
        [ -e $root/cgroup.procs ] && [ -z "${NO_UNITS:-}" ] || continue
        mkdir -p "$root/$CGROUP.slice/$1.service"
        echo $BASHPID >"$root/$CGROUP.slice/$1.service/cgroup.procs"
    done
    "${@:2}"
)

# postgres_tool PROGRAM ARGUMENT...: runs a program of this machine's PostgreSQL on the second host.
postgres_tool() {
    local programs=(/usr/lib/postgresql/*/bin/"$1")
    on 2 setpriv --reuid nobody --regid nogroup --clear-groups env -C / "${programs[-1]}" "${@:2}" >/dev/null
}
start_postgres() {
    in_unit postgresql postgres_tool pg_ctl -D /var/lib/pg/data -l /var/lib/pg/log -o '-h 0.0.0.0 -k /var/lib/pg -c fsync=off' start
}
start_nginx() { in_unit nginx on 1 "$ROOT/usr/sbin/nginx" -e /var/log/nginx.log -c "$DIR/conf/nginx.conf"; }

# kill_family HOST PID_FILE
kill_family() { on "$1" sh -c 'pid=$(head -n 1 $0); kill -KILL $pid $(pgrep --parent $pid) || true' "$2"; }

up() {
    local host
    unpack
    cp -r "$HERE/conf" "$DIR/conf"
    cp "$HERE/app.py" "$DIR/conf/"
    start_desk
    on desk setsid --fork python3 "$HERE/app.py" dns >/dev/null 2>&1
    for host in 1 2; do
        start_host $host
        docker_on $host network create --subnet "10.6$((host + 3)).0.0/24" lab >/dev/null
        import_images $host "$ROOT.tar" shop/{gateway,orders,stock,worker,exporter}:1.0 shop/stock:1.1 etcd:3.4 rabbitmq:3.10 redis:7 \
            prometheus:2.42 rsyslog:8
    done

    server 2 queue rabbitmq 1 --hostname rabbitmq --publish 5672:5672 --env RABBITMQ_CONFIG_FILE=/conf/rabbitmq.conf \
        --env RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS='+S 1 +sbwt none' rabbitmq:3.10 rabbitmq-server
    etcd 1 1 2379
    etcd 2 2 2379
    etcd 2 3 22379
    server 1 cache redis 1 redis:7 redis-server --protected-mode no --save ""
    server 2 cache redis 2 redis:7 redis-server --protected-mode no --save "" --replicaof $HOST1 6379
    server 1 cache sentinel 1 redis:7 sh -c 'cp /conf/sentinel.conf /tmp/ && exec redis-server /tmp/sentinel.conf --sentinel'
    server 1 ops logs 1 --sysctl net.ipv4.tcp_rmem='4096 32768 32768' rsyslog:8 rsyslogd -n -iNONE -f /conf/rsyslog.conf
    on 2 install -d -o nobody /var/lib/pg
    postgres_tool initdb -N -U shop -A trust /var/lib/pg/data
    echo 'host all all all trust' >>"$DIR/2/lib/pg/data/pg_hba.conf"
    start_postgres
    postgres_tool psql -q -h $HOST2 -U shop postgres -c 'create table shipped (id bigint primary key)'
    stock 1.0
    exporter
    orders 1
    orders 2
    worker
    app 1 gateway 1 1.0 --publish 127.0.0.1:8080:8080 --sysctl net.ipv4.tcp_wmem='4096 32768 32768'
    server 1 ops prometheus 1 prometheus:2.42 prometheus --config.file /conf/prometheus.yml --storage.tsdb.path /tmp/data
    on 1 mkdir -p /var/lib/nginx
    start_nginx
    on desk setsid --fork python3 "$HERE/app.py" client >"$DIR/client.log" 2>&1
}

# The outages. A comment names the public report on GitHub that an outage comes from.

# census-instrumentation/opencensus-service#503
break_grpc_bad_deploy() { stock 1.1; }
mend_grpc_bad_deploy() { stock 1.0; }

# stock needs 3 seconds, and its client has a deadline of 2.
break_grpc_deadline() { docker_on 2 exec shop-stock-1 touch /tmp/slow; }
mend_grpc_deadline() { docker_on 2 exec shop-stock-1 rm /tmp/slow; }

# grpc/grpc#33366. stock is killed about every 90 seconds.
SECONDS_BROKEN[leak-oom]=240
break_leak_oom() { docker_on 2 exec shop-stock-1 touch /tmp/leak; }
mend_leak_oom() { stock 1.0; }

# The database exceeds its quota, so all members refuse writes.
break_etcd_quota() { docker_on 1 exec store-etcd1-1 sh -c 'while yes | head -c 1000000 | etcdctl put large; do :; done' 2>&1; }
mend_etcd_quota() {
    # shellcheck disable=SC2016 # The shell in the container expands it.
    docker_on 1 exec store-etcd1-1 sh -ec '
        etcdctl compact --physical "$(etcdctl del large --write-out fields | sed -n "s/.*Revision\" : //p")"
        etcdctl defrag --cluster
        etcdctl alarm disarm'
}

# coreos/etcd-operator#1969
break_etcd_quorum() { docker_on 2 kill store-etcd2-1 store-etcd3-1; }
mend_etcd_quorum() { docker_on 2 start store-etcd2-1 store-etcd3-1; }

# overhangio/tutor#80
break_broker_down() { docker_on 2 kill queue-rabbitmq-1; }
mend_broker_down() { docker_on 2 start queue-rabbitmq-1; }

# rsyslog/rsyslog#3572. rsyslog stops reading, and logging blocks the gateway.
break_zero_window() { docker_on 1 exec ops-logs-1 touch /tmp/stuck; }
mend_zero_window() { docker_on 1 exec ops-logs-1 rm /tmp/stuck; }

# grpc/grpc-go#3206. A firewall drops only the open connections to stock.
break_black_hole() {
    local port
    for port in $(on 2 nsenter --net --target "$(pid_of 2 shop-stock-1)" ss -tnH sport 50051 | awk '{ sub(/.*:/, "", $5); print $5 }'); do
        on 2 iptables -t raw -A PREROUTING -p tcp --sport "$port" --dport 50051 -j DROP
    done
}
mend_black_hole() {
    on 2 iptables -t raw -F
    docker_on 2 restart shop-stock-1
}

# illinois-scicomp/machine-shop-maintenance#30
break_packet_loss() {
    local host
    for host in 1 2; do
        on $host iptables -t raw -A PREROUTING -i eth0 -s "$NETWORK.$((3 - host))" -m statistic --mode random --probability 0.2 -j DROP
    done
}
mend_packet_loss() {
    on 1 iptables -t raw -F
    on 2 iptables -t raw -F
}

break_postgres_killed() { kill_family 2 /var/lib/pg/data/postmaster.pid; }
mend_postgres_killed() { start_postgres; }

# certbot/certbot#5486
break_nginx_killed() { kill_family 1 /run/nginx.pid; }
mend_nginx_killed() { start_nginx; }

# The same for servers that somebody has started by hand.
prepare_postgres_killed_without_unit() {
    postgres_tool pg_ctl -D /var/lib/pg/data stop
    NO_UNITS=1 start_postgres
}
break_postgres_killed_without_unit() { break_postgres_killed; }
mend_postgres_killed_without_unit() { NO_UNITS=1 start_postgres; }

prepare_nginx_killed_without_unit() {
    kill_family 1 /run/nginx.pid
    NO_UNITS=1 start_nginx
}
break_nginx_killed_without_unit() { break_nginx_killed; }
mend_nginx_killed_without_unit() { NO_UNITS=1 start_nginx; }

# set_small_quota [MICROSECONDS]: the CPU time of stock and its neighbour in 100 ms.
set_small_quota() {
    if [ -d "/sys/fs/cgroup/cpu/$SMALL" ]; then
        echo "${1:--1}" >"/sys/fs/cgroup/cpu/$SMALL/cpu.cfs_quota_us"
    else
        echo "${1:-max}" >"/sys/fs/cgroup/$SMALL/cpu.max"
    fi
}

# coroot/coroot#358. Both share 0.15 cores, and stock has asked for no CPU.
break_noisy_neighbour() {
    set_small_quota 15000
    docker_on 2 update --cpuset-cpus 0 --cpu-shares 2 shop-stock-1
    docker_on 2 run --detach --name batch-report --cgroup-parent "/$SMALL" --cpuset-cpus 0 --cpu-shares 1024 debian:12 \
        timeout 300 sha256sum /dev/zero
}
mend_noisy_neighbour() {
    docker_on 2 rm --force batch-report
    set_small_quota
    docker_on 2 update --cpuset-cpus "0-$(($(nproc) - 1))" --cpu-shares 1024 shop-stock-1
}

# docker/for-linux#1155
break_dockerd_stopped() { on 2 sh -c 'kill $(cat /run/docker.pid)'; }
mend_dockerd_stopped() { start_docker 2; }

# The worker has no clients, and no restart policy.
break_worker_dies() {
    docker_on 2 update --restart no shop-worker-1
    on 2 kill -KILL "$(pid_of 2 shop-worker-1)"
}
mend_worker_dies() { worker; }

# Sentinel and the replica can still use Redis.
break_redis_maxmemory() { docker_on 1 exec cache-redis-1 redis-cli config set maxmemory 1; }
mend_redis_maxmemory() { docker_on 1 exec cache-redis-1 redis-cli config set maxmemory 0; }

# Routine work.

break_routine_etcd_restart() {
    local member
    for member in 1:1 2:2 2:3; do
        docker_on "${member%:*}" restart "store-etcd${member#*:}-1"
        sleep 12
    done
}

break_routine_stale_target() { remove 2 shop-exporter-1; }
mend_routine_stale_target() { exporter; }

break_routine_scale_down() { remove 1 shop-orders-2; }
mend_routine_scale_down() {
    orders 2
    docker_on 1 restart shop-gateway-1
}
