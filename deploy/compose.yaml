# Starts scope on a host with Docker. Build the image with `make image`, then run
#   SCOPE_PEERS=db1 docker compose --file deploy/compose.yaml up --detach
# SCOPE_PEERS names one or more hosts that already run scope. Leave it out on the first host. `scope launch --container` does the
# same without this file.
services:
  scope:
    image: scope
    container_name: weavescope
    restart: unless-stopped
    # The map shows the processes and connections of the host. scope also opens Docker's socket through /proc/1/root,
    # which leads to the files of the host.
    network_mode: host
    pid: host
    cgroup: host
    uts: host
    # If Docker runs with the setting `userns-remap`, it accepts the lines above only together with this line.
    userns_mode: host
    environment:
      SCOPE_PEERS:
    volumes:
      - /var/lib/scope:/var/lib/scope
      # The settings file, and the secrets that it names.
      - /etc/default:/etc/default:ro
      - /etc/scope:/etc/scope:ro
      - /sys/fs/cgroup:/sys/fs/cgroup:ro
    read_only: true
    # docs/guides/install.md explains each capability. On Linux 5.10, add SYS_RESOURCE.
    cap_drop: [ALL]
    cap_add:
      - CHOWN
      - DAC_OVERRIDE
      - KILL
      - NET_ADMIN
      - NET_BROADCAST
      - NET_RAW
      - SETGID
      - SETUID
      - SYS_ADMIN
      - SYS_PTRACE
    # Docker's security profiles hide the processes of the host.
    security_opt:
      - apparmor=unconfined
      - label=disable
