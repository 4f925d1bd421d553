# shellcheck shell=bash disable=SC2034
# WordPress and a Django shop, from Debian's packages, with Compose. The customers and the payment API are on the desk.
#
#   customers -> haproxy (TLS) -> nginx -> wordpress (php-fpm) -> mariadb             web1: the project site
#                              -> app x2 (gunicorn) -> pgbouncer -> postgres          web2: the project data (mariadb, postgres)
#                                                   -> redis, api.payments.test (TLS)

NETWORK=10.61.0
HOST_PREFIX=web

# The files of Compose read the variables APP, HOSTS and PG.
compose() { on "$1" env APP="${APP:-}" HOSTS="${HOSTS:-}" PG="${PG:-}" docker-compose --progress quiet --file "$STACK/$2.yml" "${@:3}"; }
site() { compose 1 site "$@"; }
data() { compose 2 data "$@"; }
mysql() { docker_on 2 exec data-mariadb-1 mariadb -e "$1"; }
psql() { docker_on 2 exec "${@:2}" data-postgres-1 psql -q -U shop -c "$1"; }
redis() { docker_on 1 exec site-redis-1 redis-cli "$@"; }
deploy_app() { site up --detach app; }
# set_on_desk SETTING VALUE: desk.py reads these files.
set_on_desk() { echo "$2" >"$DIR/desk/home/$1"; }
# use_certificate DAYS
use_certificate() { cat "$STACK/tls/$1.crt" "$STACK/tls/key" >"$STACK/tls/site.pem"; }

check() { python3 "$HERE/desk.py" check "$DIR/desk/home/visits"; }

up() {
    local archive address
    prepare_stack 'DNS:*.example.test,DNS:api.payments.test'
    use_certificate 90
    chmod a+r "$STACK/tls/site.pem"
    archive=$(web_archive)
    start_desk
    for address in 203.0.113.10 198.51.100.7 198.51.100.66; do on desk ip address add $address/32 dev lo; done
    on desk setsid --fork python3 "$HERE/desk.py" serve "$STACK/tls" >"$DIR/desk/serve.log" 2>&1
    start_host 1
    start_host 2 3G
    import_images 1 "$archive" haproxy:2.6 nginx:1.22 wordpress:6.1-fpm redis:7 pgbouncer:1.18 shop/app:{1.0,1.0.1,1.1,1.2,1.3}
    import_images 2 "$archive" mariadb:10.11 postgres:15 postgres:latest

    data up --detach
    wait_for mysql 'select 1'
    wait_for docker_on 2 exec data-postgres-1 pg_isready -h 127.0.0.1
    mysql "create database wp; create user wp identified by 'made-up'; grant all on wp.* to wp"
    psql "create table product (id serial primary key, name text);
        insert into product (name) select 'thing ' || generate_series(1, 20);
        create table purchase (id serial primary key, product_id int, note text);
        alter table purchase alter note set storage plain"
    site up --detach
    docker_on 1 exec -u 0 site-app-1 chown www-data /media
    docker_on 1 exec -e HTTP_HOST=blog.example.test site-wordpress-1 php -r '
        define("WP_INSTALLING", true);
        function wp_mail() {}
        require "/usr/share/wordpress/wp-load.php";
        require ABSPATH . "wp-admin/includes/upgrade.php";
        wp_install("Blog", "admin", "admin@example.test", false, "", "made-up");'
    on desk setsid --fork python3 "$HERE/desk.py" customers "$STACK/tls" >"$DIR/desk/customers.log" 2>&1
}

# The outages. A comment names the public report on GitHub that an outage comes from.

# trueforge-org/truecharts#20609
break_mysql_password() { mysql "alter user wp identified by 'rotated'"; }
mend_mysql_password() { mysql "alter user wp identified by 'made-up'"; }

# wp-graphql/wp-graphql#4297
break_plugin_fatal() { echo '<?php add_action("init", fn() => create_function("", ""));' >"$STACK/plugins/gallery.php"; }
mend_plugin_fatal() { rm -f "$STACK/plugins/gallery.php"; }

# The same, while each page has 30 images that nginx still serves.
prepare_plugin_fatal_diluted() { set_on_desk assets 30; }
break_plugin_fatal_diluted() { break_plugin_fatal; }
mend_plugin_fatal_diluted() {
    mend_plugin_fatal
    set_on_desk assets 1
}

# medic/cht-core#8205. Another container takes the address while wordpress is replaced.
break_stale_upstream() {
    site rm --force --stop wordpress
    site up --detach cron
    site up --detach --no-deps wordpress
}
mend_stale_upstream() {
    site rm --force --stop cron
    site restart nginx
}

# NginxProxyManager/nginx-proxy-manager#119
break_config_typo() {
    sed -i 's/client_max_body_size/client_max_bodysize/' "$STACK/nginx.conf"
    site restart nginx
}
mend_config_typo() {
    cp "$HERE/stack/nginx.conf" "$STACK/"
    site restart nginx
}

# reload_nginx EDIT
reload_nginx() {
    sed "$1" "$HERE/stack/nginx.conf" >"$STACK/nginx.conf"
    docker_on 1 exec site-nginx-1 nginx -c /stack/nginx.conf -s reload
}
break_reload_wrong_port() { reload_nginx s/:9000/:9001/; }
mend_reload_wrong_port() { reload_nginx ''; }
break_routine_reload() { reload_nginx s/20m/30m/; }

# NginxProxyManager/nginx-proxy-manager#3803
break_cert_expired() {
    use_certificate 0
    docker_on 1 exec site-haproxy-1 kill -USR2 1
}
mend_cert_expired() {
    use_certificate 90
    docker_on 1 exec site-haproxy-1 kill -USR2 1
}

# sissbruecker/linkding#682
break_missing_migration() { APP=1.1 deploy_app; }
mend_missing_migration() { deploy_app; }

# Trustroots/trustroots#752
break_binds_localhost() { APP=1.2 deploy_app; }
mend_binds_localhost() { deploy_app; }

# oss-aspen/8Knot#169
break_worker_oom() { APP=1.3 deploy_app; }
mend_worker_oom() { deploy_app; }

# line/promgen#281
break_allowed_hosts() { HOSTS=localhost deploy_app; }
mend_allowed_hosts() { deploy_app; }

# rhubarbgroup/redis-cache#530
break_redis_maxmemory() { redis setrange backlog 40000000 x; }
mend_redis_maxmemory() { redis del backlog; }

# A good deployment, and the same outage 45 seconds later.
break_old_deployment() {
    APP=1.0.1 deploy_app
    sleep 45
    break_redis_maxmemory
}
mend_old_deployment() {
    mend_redis_maxmemory
    deploy_app
}

# un-fao/GeoID#1233. A migration waits for a forgotten transaction, and all readers wait for the migration.
SECONDS_BROKEN[table-lock]=130
break_table_lock() {
    docker_on 2 exec --detach data-postgres-1 sh -c '(echo "begin; select count(*) from product;"; sleep 600) | psql -U shop'
    sleep 2
    psql 'begin; alter table product add note text; rollback' --detach
}
mend_table_lock() { psql "select pg_terminate_backend(pid) from pg_stat_activity where state = 'idle in transaction'"; }

# opf/openproject-docker-compose#148. The image has only one PostgreSQL, so the data gets an older version.
break_pg_upgrade() {
    docker_on 2 exec data-postgres-1 sh -c 'echo 14 >$PGDATA/PG_VERSION'
    PG=latest data up --detach postgres
}
mend_pg_upgrade() {
    on 2 sh -c 'echo 15 >/var/lib/docker/volumes/data_postgres/_data/pg/PG_VERSION'
    data up --detach postgres
}

# deep-foundation/deeplinks#214, dokku/dokku-postgres#150. The log of a container fills the disk.
old_log() { echo "$(docker_on 2 inspect --format '{{.LogPath}}' data-mariadb-1).1"; }
break_disk_full() {
    on 2 sh -c 'touch $0
        for megabytes in 1024 256 64 16 4 1; do
            while fallocate --offset $(stat -c %s $0) --length ${megabytes}M $0; do :; done
        done
        cat /dev/zero >>$0' "$(old_log)" 2>/dev/null || true
}
mend_disk_full() { on 2 rm -f "$(old_log)"; }

# okpy/ok#767. The application has no timeout.
SECONDS_BROKEN[api-hangs]=130
break_api_hangs() { set_on_desk payments hang; }
mend_api_hangs() { set_on_desk payments 200; }

break_api_fails() { set_on_desk payments 503; }
mend_api_fails() { set_on_desk payments 200; }

# A container without any rights uses Redis, and then sends only unknown commands.
prepare_bad_client() {
    docker_on 1 run --detach --name stranger --network site_default --cap-drop ALL --user nobody redis:7 \
        bash -c 'while sleep 0.25; do redis-cli -h redis "$([ -e /tmp/bad ] && echo PONG || echo PING)"; done'
}
break_bad_client() { docker_on 1 exec stranger touch /tmp/bad; }
mend_bad_client() { docker_on 1 rm --force stranger; }

break_two_causes() {
    break_mysql_password
    site stop redis
}
mend_two_causes() {
    mend_mysql_password
    site start redis
}

# Routine work.

break_routine_deploy() { APP=1.0.1 deploy_app; }
mend_routine_deploy() { deploy_app; }

break_routine_scanner() { set_on_desk bot scan; }
mend_routine_scanner() { set_on_desk bot none; }

break_routine_deploy_and_scanner() {
    break_routine_deploy
    break_routine_scanner
}
mend_routine_deploy_and_scanner() {
    mend_routine_scanner
    deploy_app
}

break_routine_db_restart() { data restart; }

break_routine_replica_dies() { docker_on 1 kill site-app-2; }
mend_routine_replica_dies() { deploy_app; }
