# tests/integration/adopt/record has Compose run this, and writes what Docker says to recorded.json.
services:
  plain: {image: base}
  full:
    image: base
    container_name: named
    entrypoint: [env, "A={{b}}"]
    command: sleep 8888
    environment: [PASSWORD=sesame, REPLACED=2, UNSET, EMPTY=]
    labels: {a: b, maker: file}
    annotations: {note: text}
    user: "7:7"
    group_add: ["9"]
    working_dir: /etc/
    hostname: box
    domainname: example.test
    init: true
    tty: true
    stdin_open: true
    read_only: true
    restart: unless-stopped
    stop_signal: SIGINT
    stop_grace_period: 1500ms
    healthcheck: {timeout: 2s}
    cap_add: [net_admin, CAP_SYS_TIME]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    devices: ["/dev/null:/dev/void", /dev/zero]
    dns: [192.168.77.250]
    dns_search: [example.test]
    dns_opt: ["ndots:2"]
    extra_hosts: ["a=192.0.2.1", "host.docker.internal:host-gateway", "b=[2001:db8::1]"]
    sysctls: {net.core.somaxconn: 99}
    ulimits: {nofile: {soft: 100, hard: 200}, core: 0}
    shm_size: 1m
    oom_score_adj: 5
    mem_limit: 64m
    mem_reservation: 32m
    cpus: 0.3
    cpu_shares: 100
    pids_limit: 50
    logging: {driver: none}
    links: ["plain:other"]
    expose: [99]
    ports: ["8080:80", "127.0.0.1:8081:81/udp", "82", "9000-9019:9000-9019"]
    tmpfs: ["/scratch:size=1m,exec"]
    secrets: [key]
    configs: [{source: page, target: /page}]
    volumes: ["data:/data/", "./conf:/conf:ro,z", /anonymous, {type: tmpfs, target: /t, tmpfs: {size: 2m}},
      {type: bind, source: ./conf, target: /long}, "place:/place"]
    networks: {default: {}, back: {aliases: [alias], ipv4_address: 10.99.0.9}}
  host: {image: base, network_mode: host, privileged: true, pid: host, ipc: host, ports: ["7000:7000"], healthcheck: {disable: true}}
  bridge:
    image: base
    network_mode: bridge
    entrypoint: ""
    command: [sleep, "999"]
    logging: {options: {max-size: 1m}}
    deploy: {restart_policy: {condition: on-failure, max_attempts: 3}, resources: {limits: {cpus: "0.7", memory: 50M}}}
  sidecar: {image: base, network_mode: "service:full", volumes_from: [plain], healthcheck: {test: "exit 0"}}
  private: {image: base, networks: [private], ports: ["5432:5432"]}
networks:
  back: {ipam: {config: [{subnet: 10.99.0.0/24}]}}
  private: {driver_opts: {com.docker.network.bridge.host_binding_ipv4: 127.0.0.1}}
volumes: {data: {}, place: {driver_opts: {type: none, o: bind, device: /srv/shop/conf}}}
secrets: {key: {file: Dockerfile}}
configs: {page: {file: Dockerfile}}
