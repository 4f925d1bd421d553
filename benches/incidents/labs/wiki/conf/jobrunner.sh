#!/bin/sh
# Keeps $WORKERS processes running that wait for the jobs of MediaWiki.
for _ in $(seq "$WORKERS"); do
    while true; do
        php /usr/share/mediawiki/maintenance/runJobs.php --wait
        sleep 5
    done &
    sleep 0.5
done
wait
