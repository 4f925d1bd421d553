# shellcheck shell=bash disable=SC2034
# Our own shop, with the programs of app.py.
#
#   shop1: client -> proxy -> web x2 -> api x2 -> redis, db (PostgreSQL);  worker -> redis, db
#   shop2:                              api x2 -> payment -> ledger;       old-admin (unused)

NETWORK=10.51.0
HOST_PREFIX=shop

check() { docker_on 1 logs --tail 12 load-client-1 | sed 's/ ms$//' | check_requests; }

# server HOST PROJECT SERVICE NUMBER ARGUMENT...
server() { service "${@:1:4}" --network "${2}_default" --network-alias "$3" --volume "$DIR/app.py:/app.py:ro" "${@:5}"; }

# api VERSION. The variables REDIS and PAYMENT can replace its addresses.
api() {
    local number
    for number in 1 2; do
        server 1 shop api $number --ip 10.54.0.20$number --restart on-failure --ulimit nofile=64:64 --volume shop_receipts:/receipts \
            --env DB_ADDR=db:5432 --env REDIS_ADDR="${REDIS:-redis:6379}" --env PAYMENT_ADDR="${PAYMENT:-pay.shop.test:23443}" \
            "shop/api:$1" python3 /app.py api
    done
}

# nginx SERVICE NUMBER IMAGE UPSTREAM OPTION...
nginx() {
    echo "daemon off; error_log stderr; events {}
        http { access_log off; upstream next { server $4 max_fails=0; } server { listen 80; location / { proxy_pass http://next; } } }" \
        >"$DIR/$1.conf"
    server 1 shop "$1" "$2" --volume "$DIR/$1.conf:/etc/nginx/nginx.conf:ro" "${@:5}" "$3" nginx
}

# redis HOST PROJECT SERVICE
redis() { server "$1" "$2" "$3" 1 redis:7 redis-server --protected-mode no --save ""; }

up() {
    local host archive
    archive=$(web_archive)
    install -m 644 "$HERE/app.py" "$DIR/"
    start_desk
    on desk setsid --fork python3 "$HERE/app.py" dns >/dev/null 2>&1
    for host in 1 2; do
        start_host $host
        import_images $host "$archive" shop/{api,web,worker,payment,client}:1.0 shop/api:1.1 nginx:1.22 redis:7 postgres:15
    done
    {
        docker_on 1 network create --subnet 10.54.0.0/24 shop_default
        docker_on 2 network create --subnet 10.55.0.0/24 billing_default
        docker_on 1 network create --subnet 10.56.0.0/24 load_default
        docker_on 1 volume create -o type=tmpfs -o device=tmpfs -o o=size=4m shop_receipts
    } >/dev/null

    redis 2 billing ledger
    redis 1 shop redis
    server 1 shop db 1 --user nobody --memory 256m --volume shop_pgdata:/var/tmp --env PGDATA=/var/tmp/pg --stop-signal INT postgres:15 sh -c '
        [ -d $PGDATA ] || { initdb -N -U shop -A trust && echo "host all all all trust" >>$PGDATA/pg_hba.conf; }
        exec postgres -h 0.0.0.0 -k /tmp -c jit=off'
    server 2 billing payment 1 --publish 23443:8000 --env REDIS_ADDR=ledger:6379 shop/payment:1.0 python3 /app.py payment
    server 2 billing old-admin 1 --publish 23081:80 nginx:1.22 nginx -g 'daemon off;'
    api 1.0
    server 1 shop worker 1 --env DB_ADDR=db:5432 --env REDIS_ADDR=redis:6379 shop/worker:1.0 python3 /app.py worker
    nginx web 1 shop/web:1.0 api:8000
    nginx web 2 shop/web:1.0 api:8000
    nginx proxy 1 nginx:1.22 web:80 --publish 23080:80
    server 1 load client 1 --env SHOP_URL=http://www.shop.test:23080/checkout shop/client:1.0 python3 /app.py client
}

break_db_stopped() { docker_on 1 stop shop-db-1; }
mend_db_stopped() { docker_on 1 start shop-db-1; }

# Shared memory fills the limit, and the kernel kills PostgreSQL.
break_db_oom() {
    docker_on 1 update --memory 48m --memory-swap 48m shop-db-1
    on 1 sh -c "echo 1000 >/proc/$(pid_of 1 shop-db-1)/oom_score_adj"
    docker_on 1 exec shop-db-1 dd if=/dev/zero of=/dev/shm/sort bs=1M count=60 || true
}
mend_db_oom() {
    docker_on 1 update --memory 256m --memory-swap 512m shop-db-1
    docker_on 1 restart shop-db-1
}

break_bad_deploy() { api 1.1; }
mend_bad_deploy() { api 1.0; }

break_slow_replica() { docker_on 1 exec shop-api-2 touch /tmp/slow; }
mend_slow_replica() { docker_on 1 exec shop-api-2 rm -f /tmp/slow; }

break_firewall() { on 2 iptables -I DOCKER-USER -s $NETWORK.1 -p tcp --dport 8000 -j DROP; }
mend_firewall() { on 2 iptables -D DOCKER-USER -s $NETWORK.1 -p tcp --dport 8000 -j DROP; }

# Only the worker loses Redis.
in_worker() { on 1 nsenter --net --target "$(pid_of 1 shop-worker-1)" "$@"; }
break_firewall_of_client() { in_worker iptables -I OUTPUT -p tcp --dport 6379 -j DROP; }
mend_firewall_of_client() { in_worker iptables -F OUTPUT; }

break_wrong_port() { REDIS=redis:6380 api 1.0; }
mend_wrong_port() { api 1.0; }

break_wrong_name() { PAYMENT=paymnet.shop.test:23443 api 1.0; }
mend_wrong_name() { api 1.0; }

break_throttled() { docker_on 1 update --cpu-quota 1000 shop-api-1 shop-api-2; }
mend_throttled() { docker_on 1 update --cpu-quota -1 shop-api-1 shop-api-2; }

break_volume_full() {
    docker_on 1 exec shop-api-1 sh -c 'for _ in 1 2 3; do head -c 5M /dev/zero >>/receipts/archive; sleep 0.2; done 2>/dev/null'
}
mend_volume_full() { docker_on 1 exec shop-api-1 rm -f /receipts/archive; }

break_frozen() { on 2 kill -STOP "$(pid_of 2 billing-payment-1)"; }
mend_frozen() { on 2 kill -CONT "$(pid_of 2 billing-payment-1)"; }

break_host_lost() { on desk ip link set port2 nomaster; }
mend_host_lost() { on desk ip link set port2 master switch; }

# One replica leaves its connections to Redis open.
SECONDS_BROKEN[leak]=130
break_leak() { docker_on 1 exec shop-api-1 touch /tmp/leak; }
mend_leak() { api 1.0; }

# Routine work.

break_routine_deploy() { api 1.0; }

break_routine_stop_unused() { docker_on 2 stop billing-old-admin-1; }
mend_routine_stop_unused() { docker_on 2 start billing-old-admin-1; }
