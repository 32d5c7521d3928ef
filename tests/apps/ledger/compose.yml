# A ledger stored in a Redis cluster. Each of the three members holds a third of the keys, and finds the others by
# resolving the DNS name `tasks.store`.
services:
  web:
    image: ledger/web
    build: web
    ports: ["8084:8000"]
    depends_on:
      store: {condition: service_healthy}
    healthcheck:
      test: curl -sf http://localhost:8000/version
      interval: 5s
      start_period: 60s
    deploy:
      replicas: 3
      update_config: {order: start-first}

  store:
    image: ledger/store
    build: store
    environment:
      MEMBER: "{{.Task.Slot}}"
    volumes: ["store:/data"]
    healthcheck:
      test: redis-cli ping
      interval: 5s
      start_period: 60s
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}

volumes:
  store:
