# shellcheck shell=bash
# The lab `selfhosted` without its visitors and its monitor. Only the checks of scope call the sites.

# shellcheck source=/dev/null
source "$BENCH/labs/selfhosted/lab.sh"

SITES=(git tracker chat house stock)

start_visitors() {
    sed --in-place '/^  uptime:/a\    profiles: [day]' "$STACK/proxy.yml"
    docker_on 1 rm --force proxy-uptime-1 >/dev/null
}

check() {
    local site
    for site in "${SITES[@]}"; do
        on desk curl --silent --fail --output /dev/null --max-time 5 --cacert "$STACK/tls/ca.crt" "https://$site.home.test/" ||
            { echo "$site is down" && return 1; }
    done
}

# These break no front page.
unset -f break_s3_key break_broker_auth break_healthy_hour

break_db_killed() { compose stock kill db; }
mend_db_killed() { deploy stock; }

break_proxy_stopped() { compose proxy stop; }
mend_proxy_stopped() { deploy proxy; }
