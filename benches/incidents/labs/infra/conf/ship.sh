# Reads the lines of rsyslog, unless /tmp/stuck exists.
while read -r _; do
    while [ -e /tmp/stuck ]; do sleep 1; done
done
