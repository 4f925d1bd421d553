# shellcheck shell=bash
set -e
flags=(--no-defaults --user=root --datadir=/data --innodb-log-file-size=16M --skip-name-resolve)
[ -d /data/billing ] || mariadb-install-db "${flags[@]}" --force --skip-test-db >/dev/null
cat >/tmp/init.sql <<END
create database if not exists billing;
create user if not exists billing identified by 'made-up';
grant all on billing.* to billing;
END
exec mariadbd "${flags[@]}" --socket=/tmp/mysql.sock --pid-file=/tmp/mysql.pid --init-file=/tmp/init.sql
