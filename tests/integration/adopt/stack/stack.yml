# `web` runs on every node, and passes orders on to `store`. No constraint ties `store` to the node of its volume.
# Docker's virtual addresses and routing mesh need IPVS, which not every kernel has, so the stack uses neither.
version: "3.8"
services:
  web:
    image: busybox
    init: true
    command: httpd -f -p 8000 -h /www
    environment:
      GREETING: hello
      PRICE: $$5
    ports: [{mode: host, published: 8080, target: 8000}]
    configs: [{source: script, target: /www/cgi-bin/shop, mode: 0555}]
    secrets: [password, {source: key, target: signing.key, uid: "33", mode: 0400}]
    deploy: {mode: global, endpoint_mode: dnsrr}
  store:
    image: store:local
    init: true
    volumes: ["orders:/data"]
    secrets: [password]
    deploy: {endpoint_mode: dnsrr, restart_policy: {delay: 1s}}
volumes:
  orders:
configs:
  script: {file: web}
secrets:
  password: {file: password}
  key: {external: true}
