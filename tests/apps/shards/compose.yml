# A Redis cluster of six, which stores its peers' addresses. Each member listens on its service's name.
x-member: &member
  image: shards/redis
  restart: always
  command:
    - sh
    - -c
    - exec redis-server --bind "$$NAME" --protected-mode no --cluster-enabled yes --cluster-node-timeout 3000
      --appendonly yes --appendfsync always --maxclients ${CLIENTS:-100}
services:
  r1: {<<: *member, environment: {NAME: r1}, volumes: ["r1:/data"]}
  r2: {<<: *member, environment: {NAME: r2}, volumes: ["r2:/data"]}
  r3: {<<: *member, environment: {NAME: r3}, volumes: ["r3:/data"]}
  r4: {<<: *member, environment: {NAME: r4}, volumes: ["r4:/data"]}
  r5: {<<: *member, environment: {NAME: r5}, volumes: ["r5:/data"]}
  r6: {<<: *member, environment: {NAME: six}, volumes: ["r6:/data"], container_name: six}
  # A single server, and a client that never stops writing to it.
  log:
    image: shards/redis
    restart: unless-stopped
    command: redis-server --protected-mode no --appendonly yes --appendfsync always
    volumes: ["log:/data"]
    deploy: {placement: {constraints: [node.hostname == n3]}}
  client:
    image: shards/redis
    init: true
    command: sh -c 'while :; do redis-cli -h log -r -1 -i 0.02 incr rows >/dev/null 2>&1; sleep 0.1; done'

volumes: {r1: , r2: , r3: , r4: , r5: , r6: , log: }
